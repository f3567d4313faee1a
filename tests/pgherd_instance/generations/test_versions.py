"""A new member uses the version of its cluster's data, regardless of ``PGVERSION``."""

from __future__ import annotations

import json
import signal

import pytest

from tests.pgherd_instance.pods import Pod, Pods, binaries, wait

pytestmark = pytest.mark.cluster


def install(pod: Pod, major: int) -> None:
    """Add another version to the pod's image."""
    (pod.root / f"usr/lib/postgresql/{major}").symlink_to(binaries(major))


def test_new_member_after_the_version_was_raised(pods: Pods) -> None:
    first = pods.make("bump-0", 16, KUBERNETES_USE_CONFIGMAPS="true")
    install(first, 17)
    first.start()
    wait("bump-0 has made the cluster", lambda: "initialized a new cluster" in first.log(), first)
    first.signal(signal.SIGTERM)
    assert first.ended() == 0

    second = pods.make("bump-1", 16, KUBERNETES_USE_CONFIGMAPS="true", PGVERSION="17")
    install(second, 17)
    second.start()
    wait("it waits for a running member", lambda: "no member is running" in second.log(), second)
    second.signal(signal.SIGTERM)
    assert second.ended() == 0

    second.start()
    first.start()
    wait("bump-1 streams", second.is_streaming, first, second)
    assert second.sql("SHOW server_version_num").startswith("16")


def test_a_member_that_has_copied_another_version_than_it_expected_starts_with_that(pods):
    """As after a rollback that ends while an empty member starts. Here the cluster does not exist yet."""
    waiting = json.dumps({"tags": {"nofailover": True}})
    second = pods.make("late-1", 16, KUBERNETES_USE_CONFIGMAPS="true", PGVERSION="17", SPILO_CONFIGURATION=waiting)
    install(second, 17)
    second.start()
    wait("it has chosen its programs", lambda: "waiting for leader to bootstrap" in second.log(), second)
    first = pods.make("late-0", 16, KUBERNETES_USE_CONFIGMAPS="true")
    first.start()
    wait("late-1 streams", second.is_streaming, first, second)
    assert "database files are incompatible" in second.log()
    assert second.sql("SHOW server_version_num").startswith("16")
