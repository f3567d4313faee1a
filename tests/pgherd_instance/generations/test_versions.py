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


@pytest.mark.parametrize(("expected", "actual"), [(17, 16), (16, 17)], ids=["rollback", "upgrade"])
def test_an_empty_member_follows_a_version_that_changes_after_its_start(pods, expected, actual):
    """It starts before the cluster exists here, which also makes it choose other programs than the leader."""
    scope, waiting = f"late{actual}", json.dumps({"tags": {"nofailover": True}})
    second = pods.make(f"{scope}-1", expected, KUBERNETES_USE_CONFIGMAPS="true", SPILO_CONFIGURATION=waiting)
    install(second, actual)
    second.start()
    wait("it has chosen its programs", lambda: "waiting for leader to bootstrap" in second.log(), second)
    first = pods.make(f"{scope}-0", actual, KUBERNETES_USE_CONFIGMAPS="true")
    first.start()
    wait("it streams", second.is_streaming, first, second)
    assert second.log().count(f"the data needs PostgreSQL {actual}") == 1
    assert second.sql("SHOW server_version_num").startswith(str(actual))
