"""The operations as a user starts them, each with the phases in which a fault can meet it."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from pgherd.plan.operations import backup, cutover, leadership, restore, rollback, upgrade
from pgherd_instance.generations.journal import Phase as JournalPhase
from tests.support.platform.platforms import eventually
from tests.system.e2e.interruptions.phases import (
    BEFORE,
    LAST_MEMBER,
    ONE_COPY,
    SYNCHRONOUS_REPLICA_STOPS,
    Phase,
    journal,
    step,
    wanted_members,
    when,
)
from tests.system.e2e.interruptions.scene import NAME, STANDBY, Scene

Action = Callable[[Scene], object]


def _nothing(_scene: Scene) -> None:
    return None


@dataclass(frozen=True)
class Operation:
    """``action`` is that of its ``PostgresOperation``, if it has one. ``fields`` go into the new cluster's ``spec``.

    ``prepare`` runs before the operation, and ``finish`` is what the user does next in any case.
    """

    name: str
    begin: Action
    phases: Sequence[Phase]
    action: str = ""
    fields: Mapping[str, Any] = field(default_factory=dict)
    prepare: Action = _nothing
    finish: Action = _nothing

    @property
    def has_standby(self) -> bool:
        return self.prepare is Scene.add_standby


def _command(*words: str) -> Action:
    return lambda scene: scene.start(*words)


def _move(scene: Scene) -> None:
    scene.cluster.change(volume={"size": "5Gi", "maxSize": None})
    scene.start("move", NAME)


def _restore(scene: Scene) -> None:
    moment = scene.restore_point()
    scene.agreed_since = datetime.fromisoformat(moment).timestamp()
    scene.start("restore", NAME, "--at", moment, "--in-place")


def _completed(operation: Action) -> Action:
    """Return a preparation that runs another operation to its end."""

    def prepare(scene: Scene) -> None:
        scene.wait_sound()
        operation(scene)
        eventually(scene.commands[-1].ended, "the first operation ends")

    return prepare


def _roll_back_upgrade(scene: Scene) -> None:
    """The rollback of an upgrade in place discards what the new version wrote."""
    scene.agreed_since = next(one.sent for one in scene.writer.writes if one.data != scene.writer.writes[0].data)
    scene.start("upgrade", NAME, "--back")


def _hibernate(scene: Scene) -> None:
    scene.run("hibernate", NAME)


def _wake(scene: Scene) -> None:
    if scene.cluster.resource["spec"].get("hibernated"):
        eventually(lambda: not scene.cluster.pods(), "all members have stopped")
        scene.run("wake", NAME)


def _switch_in_git(scene: Scene) -> None:
    """Apply both edits of the manual at once, as one commit does."""
    scene.note("both manifests are edited")
    scene.cluster.change(standby={"standby_host": STANDBY})
    scene.standby.change(standby=None)


def _promote_after_loss(scene: Scene) -> None:
    """The source stops for good, after the standby has received its last commit."""
    _hibernate(scene)
    eventually(lambda: not scene.cluster.pods(), "the source has stopped")
    scene.start("promote", STANDBY)


def _has_standby(cluster: Any) -> bool:
    return "standby" in cluster.resource["spec"]


def _replaced(scene: Scene) -> int:
    """Return the number of pods that have the variable of the rolling update."""
    return sum("ROLLED" in str(pod["spec"]) for pod in scene.cluster.pods().values())


JOURNAL_LEFT_OUT = {
    JournalPhase.RETURN: "only a first fault leads there",
    **dict.fromkeys((JournalPhase.DONE, JournalPhase.FAILED), "the switch is over"),
}
JOURNAL = [journal(phase) for phase in JournalPhase if phase not in JOURNAL_LEFT_OUT]
UPGRADE_STEPS = [step(upgrade.CHECK), step(upgrade.UPGRADE), step(upgrade.MEMBERS)]
HAND_OVER = step(leadership.HAND_OVER)
OLD = {"postgresql": {"version": "17"}}
OLD_AND_LOGICAL = {"postgresql": {"version": "17", "parameters": {"wal_level": "logical"}}}
UPGRADE = _command("upgrade", NAME, "--to", "18")
LOGICAL_UPGRADE = _command("upgrade", NAME, "--to", "18", "--strategy", "logical")
SOURCE_EDITED = when("source-edited", lambda scene: _has_standby(scene.cluster))
STANDBY_EDITED = when("standby-edited", lambda scene: not _has_standby(scene.standby))

OPERATIONS = [
    Operation("move", _move, [SYNCHRONOUS_REPLICA_STOPS, step("move *"), step("hand over to *")], "Move"),
    Operation(
        "restore", _restore, [step(restore.PREPARE), step(restore.EXCHANGE), *JOURNAL, ONE_COPY], action="Restore"
    ),
    Operation("upgrade", UPGRADE, [*UPGRADE_STEPS, *JOURNAL, ONE_COPY], "Upgrade", OLD),
    Operation(
        "logical-upgrade", LOGICAL_UPGRADE, [*UPGRADE_STEPS, step(cutover.COPIES), *JOURNAL], "Upgrade", OLD_AND_LOGICAL
    ),
    Operation(
        "restore-rollback",
        _command("restore", NAME, "--back"),
        [step(rollback.ROLL_BACK), ONE_COPY],
        "Revert",
        prepare=_completed(_restore),
    ),
    Operation("upgrade-rollback", _roll_back_upgrade, [step(rollback.ROLL_BACK)], "Revert", OLD, _completed(UPGRADE)),
    Operation(
        "logical-rollback",
        _command("upgrade", NAME, "--back"),
        [step(rollback.ROLL_BACK), *JOURNAL],
        "Revert",
        OLD_AND_LOGICAL,
        _completed(LOGICAL_UPGRADE),
    ),
    Operation("switchover", _command("switchover", NAME), [BEFORE, HAND_OVER], "Switchover"),
    Operation("restart", _command("restart", NAME), [step("restart *")], "Restart"),
    Operation("rebuild", lambda scene: scene.start("rebuild", NAME, scene.synchronous), [step("copy")], "Rebuild"),
    Operation("backup", _command("backup", NAME), [step(backup.NAME)], "Backup"),
    Operation(
        "rolling-update",
        lambda scene: scene.cluster.change(env=[{"name": "ROLLED", "value": "yes"}]),
        [SYNCHRONOUS_REPLICA_STOPS, when("replicas-replaced", lambda scene: _replaced(scene) == 2)],
    ),
    Operation("scale-up", _command("scale", NAME, "4"), [when("member-added", lambda s: wanted_members(s) == 4)]),
    Operation("scale-down", _command("scale", NAME, "2"), [when("member-removed", lambda s: wanted_members(s) == 2)]),
    Operation(
        "hibernate",
        _hibernate,
        [when("member-removed", lambda scene: wanted_members(scene) == 2), LAST_MEMBER],
        finish=_wake,
    ),
    Operation(
        "cluster-switch",
        _command("switchover", NAME, "--to-cluster", STANDBY),
        [BEFORE, SOURCE_EDITED, STANDBY_EDITED],
        prepare=Scene.add_standby,
    ),
    Operation("cluster-switch-in-git", _switch_in_git, [BEFORE, STANDBY_EDITED], prepare=Scene.add_standby),
    Operation("promotion", _promote_after_loss, [STANDBY_EDITED], prepare=Scene.add_standby),
]

ACTIONS_LEFT_OUT = {
    **dict.fromkeys(("Failover", "Resume"), "a cure, which the judge runs when the status prints it"),
    **dict.fromkeys(("Promote", "Demote"), "with --force, the user accepts two writers and the loss of rows"),
    **dict.fromkeys(("Reload", "Pause", "Rotate", "Migrate"), "it stops no server and replaces no data"),
    **dict.fromkeys(("Import", "Export"), "the other server is not pgherd's; the area `imports` interrupts these"),
    "Confirm": "the user agrees to delete the previous data",
}
STEPS_LEFT_OUT = {
    **dict.fromkeys(
        (restore.FIND_MEMBER, restore.PREPARE_WITHOUT_SERVER, restore.SWITCH_WITHOUT_SERVER),
        "a cure for a cluster without a server, so a fault would be the second one",
    ),
    upgrade.FIRST_CHECK: "it only precedes the confirmation of an earlier upgrade",
}
