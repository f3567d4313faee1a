"""The faults. Each is injected on entry, and ends on exit if it can end."""

from __future__ import annotations

import contextlib
import signal
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from tests.support.host.system_processes import signal_all
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import eventually
from tests.system.e2e.interruptions.operations import Operation
from tests.system.e2e.interruptions.phases import BEFORE, Phase
from tests.system.e2e.interruptions.scene import NAME, STANDBY, Scene
from tests.system.e2e.interruptions.survivors import newest_row, wal_on_volume

SLOT = "gone"


@dataclass(frozen=True)
class Fault:
    """``applies`` selects its cells. If it ``must_show``, the status has to report a problem while it lasts."""

    name: str
    inject: Callable[[Scene], contextlib.AbstractContextManager[None]]
    applies: Callable[[Operation, Phase], bool] = lambda _operation, _phase: True
    must_show: bool = False


@contextlib.contextmanager
def _lose_volume(scene: Scene) -> Iterator[None]:
    """The member that last accepted writes dies, and returns empty under the same name."""
    place, member = scene.place, scene.writer.writes[-1].member
    pids = list(place.pids(member))
    # A killed container would start again on its volume.
    signal_all(pids, signal.SIGSTOP)
    try:
        _record_survivors(scene, member)
        place.api.call("DELETE", f"{place.core}/persistentvolumeclaims/pgdata-{member}")
        if place.api.find(pod := f"{place.core}/pods/{member}"):
            place.api.call("DELETE", f"{pod}?gracePeriodSeconds=1")
    finally:
        signal_all(pids, signal.SIGKILL)
    yield


def _record_survivors(scene: Scene, lost: str) -> None:
    """A place that has a commit also has the earlier ones, so only the rows after the newest are destroyed."""
    claims = (name for cluster in scene.clusters for name in cluster.children("persistentvolumeclaims"))
    members = {name.removeprefix("pgdata-") for name in claims} - {lost}
    newest = {member: newest_row(wal_on_volume(scene.place.volume(member))) for member in _kept(scene, members)}
    newest["the archive"] = newest_row(scene.archived_wal())
    acknowledged = [write.row for write in scene.writer.writes.copy()]
    scene.destroyed = {row for row in acknowledged if row > max(newest.values())}
    scene.newest = newest
    scene.note(f"{lost} loses its volume after row {max(acknowledged)}; the newest rows elsewhere: {newest}")


def _kept(scene: Scene, members: set[str]) -> Iterator[str]:
    """Yield the members whose volumes are not being deleted already."""
    for member in sorted(members):
        claim = scene.place.api.find(f"{scene.place.core}/persistentvolumeclaims/pgdata-{member}")
        if claim and claim["spec"].get("volumeName") and "deletionTimestamp" not in claim["metadata"]:
            yield member


@contextlib.contextmanager
def _keep_replica_away(scene: Scene) -> Iterator[None]:
    replica = max(scene.cluster.pods().keys() - {scene.writer.writes[-1].member})
    with scene.place.staying_dead(replica):
        scene.note(f"{replica} stays away")
        scene.place.kill_pod(replica)
        yield


@contextlib.contextmanager
def _stop_operator(scene: Scene) -> Iterator[None]:
    scene.place.operator.kill()
    yield
    scene.place.operator.start()


@contextlib.contextmanager
def _revert(scene: Scene) -> Iterator[None]:
    """Git puts the first cluster's manifest back."""

    def replace() -> object:
        return scene.place.api.call("PUT", scene.cluster.path, {**scene.cluster.resource, "spec": scene.original})

    eventually(replace, "the manifest is reverted")
    yield


@contextlib.contextmanager
def _cancel(scene: Scene) -> Iterator[None]:
    for operation in scene.unfinished():
        operations = f"{scene.place.api.root('pgherd.io/v1alpha1')}/postgresoperations"
        scene.place.api.call("DELETE", f"{operations}/{operation['metadata']['name']}")
    yield


@contextlib.contextmanager
def _break_stream(scene: Scene) -> Iterator[None]:
    """The standby asks for a slot that its source lacks. The repair declares that slot, as the manual says."""
    scene.run("set", STANDBY, f"standby.standby_primary_slot_name={SLOT}")
    eventually(lambda: _is_cut_off(scene.standby), "the standby receives no WAL")
    scene.writer.progress(5)
    yield
    scene.run("set", NAME, f"patroni.slots.{SLOT}.type=physical")


def _is_cut_off(standby: Cluster) -> bool:
    streams = "EXISTS (SELECT FROM pg_stat_wal_receiver WHERE slot_name IS NULL)"
    return bool(standby.ask(f"SELECT current_setting('primary_slot_name') = '{SLOT}' AND NOT {streams}"))


def _edits_manifest(operation: Operation, phase: Phase) -> bool:
    return phase is not BEFORE and operation.action in ("", "Move", "Upgrade") and operation.name != "promotion"


FAULTS = [
    Fault("lost-volume", _lose_volume, lambda operation, _phase: operation.name != "promotion"),
    Fault("replica-away", _keep_replica_away, lambda _, phase: phase.name != "one-member-left", must_show=True),
    Fault("operator-stopped", _stop_operator),
    Fault("reverted", _revert, _edits_manifest),
    Fault("cancelled", _cancel, lambda operation, phase: bool(operation.action) and phase is not BEFORE),
    Fault("broken-stream", _break_stream, lambda one, phase: one.has_standby and phase is BEFORE, must_show=True),
]
