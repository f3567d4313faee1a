"""Volumes that earlier versions wrote, and the previous release on today's volumes after an image was set back."""

from __future__ import annotations

import json
import shutil
import signal
from collections.abc import Iterator, Mapping

import pytest

from pgarchive.history import SwitchKind
from pgherd_instance.generations import history
from pgherd_instance.system.volume import VolumeLayout
from tests.pgherd_instance.jobs.restore.restores import archived, damage, name_data, restore_to, rows, spoiled
from tests.pgherd_instance.jobs.upgrade.upgrades import (
    LOGICAL,
    SOURCE,
    TARGET,
    cluster,
    dying,
    follows,
    is_sound,
    report,
    serves,
    upgrade,
)
from tests.pgherd_instance.pods import Pod, Pods, wait
from tests.support.host.releases import RELEASES, VERSION_0_4, unpack
from tests.support.host.scratch import scratch_folder

pytestmark = [pytest.mark.cluster, pytest.mark.long]

TODAY = "today"
SECOND = RELEASES[1]
WITHOUT_HISTORY = RELEASES[:2]
"""These releases record no switches on the volume."""
Sources = Mapping[str, str]


@pytest.fixture(scope="module")
def sources() -> Iterator[Sources]:
    """The source directory of each release; empty for this checkout."""
    folder = scratch_folder("pgi-releases-")
    folder.chmod(0o755)
    try:
        yield {TODAY: "", **{commit: str(unpack(commit, folder / commit)) for commit in RELEASES}}
    finally:
        shutil.rmtree(folder)


def image(pods: Pods, source: str, death: str = "") -> dict[str, str]:
    """Return the variables with which a pod runs these sources."""
    variables = dying(pods.sandbox, death)
    return {**variables, "PYTHONPATH": ":".join(filter(None, (source, *variables["PYTHONPATH"].split(":"))))}


def replace_image(pods: Pods, pod: Pod, source: str) -> None:
    """Start a new pod on the same volume."""
    if pod.process is not None and pod.process.poll() is None:
        pod.signal(signal.SIGTERM)
        pod.ended()
    pod.end()
    pods.api.call("PATCH", f"pods/{pod.name}", {"metadata": {"annotations": {"pgherd.io/former-data": None}}})
    pod.variables = {**pod.variables, **image(pods, source)}
    pod.start()


def previous(pods: Pods, pod: Pod) -> Mapping[str, str]:
    return report(pods, pod, "former-data")


def confirm(pods: Pods, *members: Pod) -> None:
    for pod in members:
        assert VolumeLayout(pod.data).all_previous()
        assert upgrade(pod, len(members), "--confirm") == ""
        assert (previous(pods, pod), VolumeLayout(pod.data).all_previous()) == ({}, [])


def kinds(pod: Pod) -> list[SwitchKind]:
    return [switch.kind for switch in history.read(pod.data).switches]


def logical_cluster(pods: Pods, scope: str, variables: Mapping[str, str]) -> Pod:
    (pod,) = cluster(pods, scope, 1, SOURCE, TARGET, SPILO_CONFIGURATION=json.dumps(LOGICAL), **variables)
    pod.sql("DROP TABLE scratch")
    return pod


def wait_for_replication(pods: Pods, pod: Pod) -> None:
    wait("the previous version replicates", lambda: previous(pods, pod).get("state") == "follows", pod)
    wait("all is done", lambda: report(pods, pod)["phase"] == "done", pod)


@pytest.mark.parametrize("then", ["rollback", "confirm"])
@pytest.mark.parametrize("release", WITHOUT_HISTORY)
def test_a_rolling_update_during_an_unconfirmed_upgrade(pods: Pods, sources: Sources, release: str, then: str) -> None:
    scope = f"{then}-{release}"
    first, second = both = cluster(pods, scope, 2, SOURCE, TARGET, **image(pods, sources[release]))
    assert upgrade(first, 2) == ""
    wait("the keeper follows", lambda: follows(second, TARGET), *both)
    wait("all is done", lambda: report(pods, first)["phase"] == "done", *both)
    reported = previous(pods, second)
    assert second.data.with_name(f"data_{SOURCE}").exists(), "the release has written the volume"

    replace_image(pods, second, sources[TODAY])
    wait("the keeper follows again", lambda: follows(second, TARGET), *both)
    assert previous(pods, second) == reported
    replace_image(pods, first, sources[TODAY])
    wait("one follows the other", lambda: follows(first, TARGET) or follows(second, TARGET), *both)
    if then == "confirm":
        confirm(pods, second)
        assert [pod.sql("SELECT count(*) FROM before") for pod in both] == ["20000", "20000"]
        return
    name_data(pods, scope, reported["identifier"])
    wait("the previous version serves", lambda: serves(second, SOURCE), *both)
    wait("the other member follows", lambda: follows(first, SOURCE), *both)
    is_sound(second, SOURCE)
    for pod in both:
        assert kinds(pod) == [SwitchKind.ROLLBACK]
        assert previous(pods, pod).keys() == {"version", "identifier"}
        assert previous(pods, pod)["version"] == str(TARGET)
    confirm(pods, *both)


@pytest.mark.parametrize("release", RELEASES)
def test_an_unconfirmed_restore(pods: Pods, sources: Sources, release: str) -> None:
    scope = f"restore-{release}"
    (pod,), _ = archived(pods, scope, 1, **image(pods, sources[release]))
    restore_to(pod, spoiled(pod))
    wait("the restored data serves", lambda: report(pods, pod)["phase"] == "done" and rows(pod) == "20000", pod)
    recorded = [] if release in WITHOUT_HISTORY else [SwitchKind.CREATE, SwitchKind.RESTORE]
    assert kinds(pod) == recorded, "the release has written the volume"
    replace_image(pods, pod, sources[TODAY])
    wait("it serves again", pod.is_primary, pod)
    assert "superseded" not in previous(pods, pod)
    name_data(pods, scope, previous(pods, pod)["identifier"])
    wait("the previous data serves", lambda: pod.is_primary() and rows(pod) == "0", pod)
    assert kinds(pod) == [*recorded, SwitchKind.ROLLBACK]
    confirm(pods, pod)


@pytest.mark.parametrize(("restoring", "other"), [(SECOND, TODAY), (TODAY, VERSION_0_4)])
def test_every_member_keeps_what_a_restore_without_a_server_replaced(
    pods: Pods, sources: Sources, restoring: str, other: str
) -> None:
    """Today's image then runs on the spare, and must not take it for ordinary previous data."""
    scope = f"spare-{restoring}"
    both, _ = archived(pods, scope, 2, **image(pods, sources[restoring]))
    first, second = both
    target_time, replaced = spoiled(first), first.sql("SELECT system_identifier FROM pg_control_system()")
    for pod in both:
        pod.end()
        damage(pod.data)
    replace_image(pods, first, sources[restoring])
    replace_image(pods, second, sources[other])
    for pod in both:
        wait(f"{pod.name} does not start", lambda pod=pod: pod.patroni().get("state") == "start failed", pod)
    restore_to(first, target_time, 2, "--no-server")
    name_data(pods, scope, previous(pods, first)["identifier"])
    wait("the replica follows", lambda: second.is_streaming() and rows(second) == "20000", *both)
    replace_image(pods, second, sources[TODAY])
    wait("it follows again", second.is_streaming, *both)
    assert previous(pods, second) == {"version": str(TARGET), "identifier": replaced, "spare": "true"}
    assert kinds(first) == ([SwitchKind.CREATE, SwitchKind.RESTORE] if restoring == TODAY else [])


@pytest.mark.parametrize(
    ("writer", "reader", "death", "expected"),
    [
        *((release, TODAY, "after:linked", TARGET) for release in RELEASES),
        (RELEASES[0], TODAY, "before:linked", SOURCE),
        (SECOND, TODAY, "after:announce", TARGET),
        (TODAY, VERSION_0_4, "after:exchange", TARGET),
    ],
)
def test_an_interrupted_upgrade(
    pods: Pods, sources: Sources, writer: str, reader: str, death: str, expected: int
) -> None:
    scope = f"{writer}-{death.replace(':', '-')}"
    (pod,) = cluster(pods, scope, 1, SOURCE, TARGET, **image(pods, sources[writer], death))
    upgrade(pod, 1)
    wait("it dies", lambda: pod.process is not None and pod.process.poll() is not None, pod, lives=False)
    replace_image(pods, pod, sources[reader])
    wait("it serves", lambda: serves(pod, expected), pod)
    is_sound(pod, expected)


@pytest.mark.parametrize(("release", "death"), [(RELEASES[0], ""), (SECOND, "after:linked")])
def test_the_rollback_of_a_logical_upgrade_loses_no_row(pods: Pods, sources: Sources, release: str, death: str) -> None:
    """The release has named the directory to which it replicates, also if it died before the swap."""
    pod = logical_cluster(pods, f"logical-{release}", image(pods, sources[release], death))
    assert upgrade(pod, 1, "--logical") == ""
    if death:
        wait("it dies", lambda: pod.process is not None and pod.process.poll() is not None, pod, lives=False)
    else:
        wait_for_replication(pods, pod)
    replace_image(pods, pod, sources[TODAY])
    wait_for_replication(pods, pod)
    pod.sql("INSERT INTO counted SELECT")
    assert upgrade(pod, 1, "--back") == ""
    wait("the previous version serves", lambda: serves(pod, SOURCE), pod)
    assert pod.sql("SELECT count(*) FROM counted") == "1"
    assert kinds(pod)[-1] == SwitchKind.ROLLBACK
