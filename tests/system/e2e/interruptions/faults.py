"""The faults. Each is injected on entry, and ends on exit if it can end."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field

from tests.support.kube.operation_objects import delete_unfinished
from tests.support.platform.clusters import Cluster
from tests.support.platform.disasters import losing_volume
from tests.support.platform.platforms import eventually
from tests.system.e2e.interruptions.operations import Operation
from tests.system.e2e.interruptions.phases import BEFORE, COPYING, PREPARING, REJOINING, SWITCHING, Phase
from tests.system.e2e.interruptions.scene import NAME, STANDBY, Scene
from tests.system.e2e.interruptions.survivors import newest_on_volumes, newest_row

SLOT = "gone"


@dataclass(frozen=True)
class Fault:
    """``applies`` selects its cells. If it ``must_show``, the status has to report a problem while it lasts.

    ``outcomes`` says by stage if the operation has to take effect, or must not. In other stages, both are correct.
    With a ``volume_size``, the volumes have that size, which the platform enforces.
    """

    name: str
    inject: Callable[[Scene], contextlib.AbstractContextManager[None]]
    applies: Callable[[Operation, Phase], bool] = lambda _operation, _phase: True
    must_show: bool = False
    lasts: bool = False
    outcomes: Mapping[str, bool] = field(default_factory=dict)
    prepare: Callable[[Scene], object] = lambda _scene: None
    volume_size: str = ""


@contextlib.contextmanager
def _lose_volume(scene: Scene) -> Iterator[None]:
    """The member that is held, or else the one that last accepted writes, dies, and returns empty under the same name.

    A place that has a commit also has the earlier ones, so only the primary's rows after the newest are destroyed.
    """
    primary = scene.writer.writes[-1].member
    lost = scene.held or primary
    with losing_volume(scene.place, lost):
        newest = newest_on_volumes(scene.place, scene.clusters, lost)
        newest["the archive"] = newest_row(scene.archived_wal())
        acknowledged = [write.row for write in scene.writer.writes.copy()]
        scene.destroyed = {row for row in acknowledged if row > max(newest.values()) and lost == primary}
        scene.newest = newest
        scene.note(f"{lost} loses its volume after row {max(acknowledged)}; the newest rows elsewhere: {newest}")
    yield


def _keep_primary_away(scene: Scene) -> contextlib.AbstractContextManager[None]:
    return _keep_away(scene, scene.writer.writes[-1].member)


def _keep_replica_away(scene: Scene) -> contextlib.AbstractContextManager[None]:
    """The member whose data a rollback returns to is no such replica. A stopped source leaves only its standby's."""
    steps = (step for one in scene.unfinished() for step in one.get("status", {}).get("steps", ()))
    leading = {scene.writer.writes[-1].member, *(step.get("before", {}).get("member") for step in steps)}
    members = scene.cluster.pods() or scene.standby.replicas()
    return _keep_away(scene, max(set(members) - leading))


@contextlib.contextmanager
def _keep_away(scene: Scene, member: str) -> Iterator[None]:
    """The member keeps its volume. In a stage, it returns only once writes are back without it."""
    scene.away = member
    with scene.place.staying_dead(member):
        scene.note(f"{member} stays away")
        scene.place.kill_pod(member)
        yield


@contextlib.contextmanager
def _fill_volume(scene: Scene) -> Iterator[None]:
    """The primary's volume stays full. The repair lets the volumes grow, as the manual says."""
    scene.full = scene.writer.writes[-1].member
    volume = scene.place.volume(scene.full)
    with (volume / "filled-by-a-test").open("wb") as file:
        space = os.statvfs(volume)
        os.posix_fallocate(file.fileno(), 0, space.f_bavail * space.f_frsize)
    yield
    scene.run("set", NAME, "volume.maxSize=2Gi")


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
    delete_unfinished(scene.place.api)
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


def _give_slot(scene: Scene) -> None:
    """The standby gets a slot, as the manual says."""
    scene.wait_sound()
    scene.run("set", NAME, "patroni.slots.twin.type=physical")
    scene.run("set", STANDBY, "standby.standby_primary_slot_name=twin")
    eventually(lambda: scene.standby.ask("SELECT slot_name = 'twin' FROM pg_stat_wal_receiver"), "it uses the slot")


@contextlib.contextmanager
def _kill_command(scene: Scene) -> Iterator[None]:
    scene.commands.pop().kill()
    yield


@contextlib.contextmanager
def _switch_clusters(scene: Scene) -> Iterator[None]:
    scene.cluster.change(standby={"standby_host": STANDBY})
    scene.standby.change(standby=None)
    yield
    eventually(lambda: scene.writing() is scene.standby, "the standby cluster takes over")


def _edits_manifest(operation: Operation, phase: Phase) -> bool:
    if operation.action == "Move":
        return phase.stage == COPYING  # later, the moved volumes would only grow again
    return phase is not BEFORE and operation.action in ("", "Upgrade") and operation.name != "promotion"


COMPLETES = {SWITCHING: True, REJOINING: True}
CANCELS = {PREPARING: False, COPYING: False, **COMPLETES}

LOST_VOLUME = Fault("lost-volume", _lose_volume, lambda operation, _phase: operation.name != "promotion")
REPLICA_AWAY = Fault(
    "replica-away",
    _keep_replica_away,
    lambda _operation, phase: phase.name != "one-member-left",
    must_show=True,
    lasts=True,
    outcomes={COPYING: True, REJOINING: True},
)
PRIMARY_AWAY = Fault(
    "primary-away",
    _keep_primary_away,
    lambda _operation, phase: phase.journal in ("stop", "link", "linked", "exchange"),  # before the switch commits
    must_show=True,
    outcomes={SWITCHING: False},
)
OPERATOR_STOPPED = Fault("operator-stopped", _stop_operator, lasts=True, outcomes=dict.fromkeys(CANCELS, True))
REVERTED = Fault("reverted", _revert, _edits_manifest, outcomes=CANCELS)
CANCELLED = Fault("cancelled", _cancel, lambda one, phase: bool(one.action) and phase is not BEFORE, outcomes=CANCELS)
BROKEN_STREAM = Fault(
    "broken-stream", _break_stream, lambda one, phase: one.has_standby and phase is BEFORE, must_show=True, lasts=True
)
COMMAND_KILLED = Fault(
    "command-killed",
    _kill_command,
    lambda operation, phase: operation.name == "cluster-switch" and phase is not BEFORE,
    prepare=_give_slot,
)
DEMOTED = Fault(
    "demoted",
    _switch_clusters,
    lambda operation, phase: operation.name == "restore" and phase.stage == PREPARING,
    outcomes={PREPARING: False},
    prepare=Scene.add_standby,
)
FULL_VOLUME = Fault(
    "full-volume",
    _fill_volume,
    lambda operation, phase: operation.name == "upgrade" and phase.journal in ("stop", "link"),
    volume_size="1Gi",
)
FAULTS = [LOST_VOLUME, REPLICA_AWAY, PRIMARY_AWAY, OPERATOR_STOPPED, REVERTED, CANCELLED, BROKEN_STREAM]
FAULTS += [COMMAND_KILLED, DEMOTED, FULL_VOLUME]
