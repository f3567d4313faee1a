"""The operations as a user starts them, each with the phases in which a fault can meet it."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from typing import Any

from pgherd.plan.operations import backup, cutover, leadership, rebuild, restore, rollback, switch, upgrade
from pgherd_instance.generations.journal import Phase as JournalPhase
from tests.support.kube import operation_objects
from tests.support.platform.platforms import eventually
from tests.system.e2e.interruptions.phases import (
    BEFORE,
    COPYING,
    IN_A_REPLICA,
    JOB_AT_WORK,
    KEEPER_EXCHANGES,
    LAST_MEMBER,
    ONE_COPY,
    PREPARING,
    REJOINING,
    SWITCHING,
    SYNCHRONOUS_REPLICA_STOPS,
    Phase,
    in_stage,
    journal,
    step,
    wanted_members,
    when,
)
from tests.system.e2e.interruptions.scene import NAME, STANDBY, Scene

Action = Callable[[Scene], object]
SMALLER = "5Gi"


def _nothing(_scene: Scene) -> None:
    return None


@dataclass(frozen=True)
class Operation:
    """``action`` is that of its ``PostgresOperation``, if it has one. ``fields`` go into the new cluster's ``spec``.

    ``prepare`` runs before the operation, and ``finish`` is what the user does next in any case. An operation with
    stages has ``is_done``, which finds its effect in the real systems.
    """

    name: str
    begin: Action
    phases: Sequence[Phase]
    action: str = ""
    fields: Mapping[str, Any] = field(default_factory=dict)
    prepare: Action = _nothing
    finish: Action = _nothing
    is_done: Callable[[Scene], bool] | None = None

    @property
    def has_standby(self) -> bool:
        return self.prepare is Scene.add_standby


def _command(*words: str) -> Action:
    return lambda scene: scene.start(*words)


def _move(scene: Scene) -> None:
    scene.cluster.change(volume={"size": SMALLER, "maxSize": None})
    scene.start("move", NAME)


def _has_moved(scene: Scene) -> bool:
    claims = scene.cluster.children("persistentvolumeclaims").values()
    return all(claim["spec"]["resources"]["requests"]["storage"] == SMALLER for claim in claims)


def _has_other_data(scene: Scene) -> bool:
    return scene.writer.writes[-1].data != scene.data


def _upgrade(scene: Scene) -> None:
    """Upgrades and restores begin as they do with GitOps."""
    scene.note("spec.postgresql.version is raised")
    scene.cluster.change(postgresql={"version": "18"})


def _upgrade_logically(scene: Scene) -> None:
    """The operation exists before the version is raised, so that the operator creates none for an upgrade in place."""
    cluster, api = scene.cluster, scene.place.api
    operation_objects.begin(cluster, "Upgrade", "logical", to="18", strategy="logical", approved=False)
    eventually(lambda: "status" in scene.unfinished()[0], "the operator has seen the operation")
    _upgrade(scene)
    generation = cluster.resource["metadata"]["generation"]
    eventually(lambda: cluster.resource["status"]["observedGeneration"] == generation, "it has seen the version")
    api.merge(f"{operation_objects.objects(api)}/{NAME}-logical", {"spec": {"approved": True}})


def _restore(scene: Scene) -> None:
    moment, _ = scene.restore_point()
    scene.agreed_since = datetime.fromisoformat(moment).timestamp()
    scene.note(f"a restore to {moment} is requested")
    operation_objects.begin(scene.cluster, "Restore", "restore", at=moment)


def _completed(operation: Action) -> Action:
    """Return a preparation that runs another operation to its end."""

    def prepare(scene: Scene) -> None:
        scene.wait_sound()
        operation(scene)
        eventually(lambda: scene.operations() and not scene.unfinished(), "the first operation ends")
        assert scene.operations()[-1]["status"]["phase"] == "Succeeded", scene.operations()[-1]["status"]

    return prepare


def _roll_back_upgrade(scene: Scene) -> None:
    """The rollback of an upgrade in place discards what the new version wrote."""
    scene.agreed_since = next(one.sent for one in scene.writer.writes if one.data != scene.writer.writes[0].data)
    scene.start("upgrade", NAME, "--back")


def _fail_over_repeatedly(scene: Scene) -> None:
    """Three timelines begin. The application writes too little to complete a WAL segment in between."""

    def timeline() -> int:
        return int(scene.cluster.ask("SELECT pg_walfile_name(pg_current_wal_lsn())")[:8], 16)

    for _ in range(3):
        scene.wait_sound()
        before, primary = eventually(timeline, "a primary answers"), scene.cluster.primary()
        scene.note(f"{primary} is killed on timeline {before}")
        scene.place.kill_pod(primary)
        eventually(lambda before=before: timeline() > before, "a new timeline begins")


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
*JOURNAL, FINISH = (journal(phase) for phase in JournalPhase if phase not in JOURNAL_LEFT_OUT)
HAND_OVER, MEMBERS_FOLLOW = step(leadership.HAND_OVER), step(switch.MEMBERS)
OLD = {"postgresql": {"version": "17"}}
OLD_AND_LOGICAL = {"postgresql": {"version": "17", "parameters": {"wal_level": "logical"}}}
REPLICAS_FROM_ARCHIVE = {"env": [{"name": "WALE_BACKUP_THRESHOLD_PERCENTAGE", "value": "1000"}]}
"""A new replica restores the archive, as in a large database."""
SOURCE_EDITED = when("source-edited", lambda scene: _has_standby(scene.cluster))
STANDBY_EDITED = when("standby-edited", lambda scene: not _has_standby(scene.standby))

MOVE = [
    *in_stage(COPYING, SYNCHRONOUS_REPLICA_STOPS, step("move *")),
    *in_stage(SWITCHING, step("hand over to *")),
]
RESTORE = [
    *in_stage(PREPARING, step(restore.PREPARE), JOB_AT_WORK),
    *in_stage(SWITCHING, step(restore.EXCHANGE), *JOURNAL),
    *in_stage(REJOINING, MEMBERS_FOLLOW, FINISH, ONE_COPY),
]
ANY_UPGRADE = [
    *in_stage(PREPARING, step(upgrade.CHECK), JOB_AT_WORK),
    *in_stage(SWITCHING, step(upgrade.UPGRADE), *JOURNAL),
    *in_stage(REJOINING, MEMBERS_FOLLOW, FINISH),
]
UPGRADE = [*ANY_UPGRADE, *in_stage(REJOINING, ONE_COPY)]
LOGICAL_UPGRADE = [*ANY_UPGRADE, *in_stage(PREPARING, step(cutover.COPIES))]
ROLLBACK = [*in_stage(SWITCHING, step(rollback.ROLL_BACK)), *in_stage(REJOINING, MEMBERS_FOLLOW)]
UPGRADE_ROLLBACK = [*ROLLBACK, *in_stage(SWITCHING, KEEPER_EXCHANGES)]
LOGICAL_ROLLBACK = [*ROLLBACK, *in_stage(SWITCHING, *JOURNAL), *in_stage(REJOINING, FINISH)]
_replacing = partial(Operation, is_done=_has_other_data)

OPERATIONS = [
    Operation("move", _move, MOVE, "Move", is_done=_has_moved),
    _replacing("restore", _restore, RESTORE, "Restore"),
    _replacing("upgrade", _upgrade, UPGRADE, "Upgrade", OLD),
    _replacing("logical-upgrade", _upgrade_logically, LOGICAL_UPGRADE, "Upgrade", OLD_AND_LOGICAL),
    _replacing(
        "restore-rollback",
        _command("restore", NAME, "--back"),
        [*ROLLBACK, *in_stage(REJOINING, ONE_COPY)],
        "Revert",
        prepare=_completed(_restore),
    ),
    _replacing("upgrade-rollback", _roll_back_upgrade, UPGRADE_ROLLBACK, "Revert", OLD, _completed(_upgrade)),
    _replacing(
        "logical-rollback",
        _command("upgrade", NAME, "--back"),
        LOGICAL_ROLLBACK,
        "Revert",
        OLD_AND_LOGICAL,
        _completed(_upgrade_logically),
    ),
    Operation("switchover", _command("switchover", NAME), [BEFORE, HAND_OVER], "Switchover"),
    Operation("after-failovers", _nothing, [IN_A_REPLICA], fields=REPLICAS_FROM_ARCHIVE, prepare=_fail_over_repeatedly),
    Operation("restart", _command("restart", NAME), [step("restart *")], "Restart"),
    Operation(
        "rebuild", lambda scene: scene.start("rebuild", NAME, scene.synchronous), [step(rebuild.COPY)], "Rebuild"
    ),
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
    **dict.fromkeys((f"{switch.ATTEMPT}*", rebuild.COPY_AGAIN, rebuild.NEW_VOLUME), "only a first fault leads there"),
    upgrade.FIRST_CHECK: "it only precedes the confirmation of an earlier upgrade",
}
