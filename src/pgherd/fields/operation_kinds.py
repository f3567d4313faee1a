"""Describes each action of a ``PostgresOperation`` once.

The CRD, the reference, the planner's rules of precedence, the command line and the console all derive from
:data:`KINDS`. The planning functions belong to a higher layer: :data:`pgherd.plan.operations.operations.PLANNERS`.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, auto

from pgherd.fields.copies import EMPTY_UNLOGGED


class Queueing(Enum):
    """When an operation runs, relative to the others of its cluster."""

    IN_ORDER = auto()
    FIRST = auto()
    """It is for a cluster without a leader, so the others may be waiting for it."""
    BESIDE = auto()
    """It can take days, so it does not occupy the queue."""


@dataclass(frozen=True)
class OperationKind:
    """Properties of one action."""

    description: str
    arguments: Mapping[str, str] = field(default_factory=dict)
    """Name → meaning."""
    required: tuple[str, ...] = ()
    """Arguments without which the operation fails."""
    preconditions: tuple[str, ...] = ()
    """Arguments that hold what a command's question has promised. If one is not met, nothing changes."""
    noun: str = ""
    """Names the action in a question. Empty if the action's own name is a noun."""
    consequence: str = ""
    """Shown before a confirmation. Empty if the command composes its own question."""
    restarts: str = ""
    """Entry in the page "When pods restart". Empty if the operation restarts nothing."""
    disturbs: bool = False
    """The planner starts no restart or switchover of its own while the operation runs."""
    replaces_data: bool = False
    """The members stop, and start on other data."""
    breaks_transfers: bool = False
    """It would destroy the subscriptions or slots of an import or export, so each waits for the other."""
    runs_once: bool = False
    """It can discard data or move the lead, so a declared operation of the same name is not repeated."""
    queueing: Queueing = Queueing.IN_ORDER
    button: str = ""
    """Title of its page in the console. Empty if it has none."""
    menu: str = ""
    """Its entry in the console's menu of a cluster, if any."""
    intent: tuple[str, ...] = ()
    """Parts of its title in the history, beginning with a verb. A part whose argument is missing is left out."""

    @property
    def ends_sessions(self) -> bool:
        """True if clients of a running primary are disconnected."""
        return self.disturbs and self.queueing is not Queueing.FIRST


PAUSE_IMPACT = "While writes pause, clients of a pooler in transaction mode wait. All others are disconnected."
_ANY_MEMBER = {"member": "the member, by default all"}
_CHECK = {"check": "`true` only runs the checks"}
_TRANSFER = {"id": "set by the operator", "secretName": "set by the operator"}

KINDS: Mapping[str, OperationKind] = {
    "Switchover": OperationKind(
        "A replica becomes the primary without data loss.",
        {"to": "the new leader, by default the best candidate"},
        consequence=f"Sessions on the primary are disconnected, and writes pause for a few seconds. {EMPTY_UNLOGGED}",
        restarts="Restarts the old primary as a replica. Rolling updates, drains and scaling down also switch over.",
        disturbs=True,
        button="Switch over",
        runs_once=True,
        intent=("switch over", "to {to}"),
    ),
    "Failover": OperationKind(
        "A member is promoted when there is no leader.",
        {"to": "the new leader", "maxLag": "fail if another member has reported more than this many bytes beyond it"},
        required=("to",),
        preconditions=("maxLag",),
        restarts="Restarts the old primary as a replica when it comes back.",
        disturbs=True,
        queueing=Queueing.FIRST,
        runs_once=True,
        intent=("fail over", "to {to}"),
    ),
    "Restart": OperationKind(
        "PostgreSQL restarts, replicas first.",
        _ANY_MEMBER,
        consequence="Sessions on restarting members are disconnected. Writes pause while the primary restarts.",
        restarts="Restarts PostgreSQL in one member or in all, the primary last.",
        disturbs=True,
        button="Restart",
        menu="Restart",
        intent=("restart PostgreSQL", "in {member}"),
    ),
    "Reload": OperationKind(
        "The servers read their configuration again.",
        _ANY_MEMBER,
        consequence="Clients are not affected, unless the configuration changed.",
        button="Reload",
        menu="Reload",
        intent=("reload the configuration", "of {member}"),
    ),
    "Rebuild": OperationKind(
        "One member's data is discarded and copied again.",
        {"member": "the replica to reinitialize"},
        required=("member",),
        consequence="Its data is deleted and copied again. Until then, the cluster has one replica fewer.",
        restarts="Stops one replica and copies its data again. In a crash loop, it gets a new pod and new volumes.",
        button="Rebuild",
        menu="Rebuild a member",
        runs_once=True,
        intent=("reinitialize", "{member}"),
    ),
    "Pause": OperationKind(
        "Automatic failover is disabled until you resume.",
        consequence="There will be no automatic failover until you run pgherd resume.",
        button="Pause",
        menu="Pause",
        intent=("pause automatic failover",),
    ),
    "Resume": OperationKind(
        "Automatic failover is enabled again.",
        consequence="Automatic failover will be enabled again.",
        button="Resume",
        menu="Resume",
        intent=("resume automatic failover",),
    ),
    "Upgrade": OperationKind(
        "The operator creates it when `spec.postgresql.version` is raised. Create a logical one yourself, before that.",
        {
            "to": "the new major version",
            "from": "the previous major version, for information",
            "strategy": "`logical` replicates to the new version before switching",
            "wayBack": "`false` keeps no previous data for a rollback",
            **_CHECK,
        },
        required=("to",),
        restarts="Restarts all members on the new major version. Raising `spec.postgresql.version` starts it.",
        disturbs=True,
        replaces_data=True,
        breaks_transfers=True,
        runs_once=True,
        intent=("upgrade", "to PostgreSQL {to}"),
    ),
    "Revert": OperationKind(
        "The cluster rolls back to the previous data, from before an upgrade or restore.",
        {
            "lossless": "`true` fails instead of losing a write or a change of the schema",
            "undo": "the changes of the schema that it may lose nevertheless: the id that `--back` prints, or `any`",
            "identifier": "fail unless the previous data has this system identifier",
        },
        preconditions=("lossless", "undo", "identifier"),
        consequence=f"All writes since the last upgrade, restore or rollback will be lost. {PAUSE_IMPACT}",
        restarts="Restarts all members on the data from before an upgrade or a restore.",
        disturbs=True,
        replaces_data=True,
        breaks_transfers=True,
        runs_once=True,
        intent=("roll back to the previous data",),
    ),
    "Confirm": OperationKind(
        "The previous data is deleted.",
        {
            "identifier": "delete only the data with these system identifiers, separated by commas",
            "diverged": "delete only this copy of diverged commits, which the condition Recovered names",
            "expired": "set by the operator when the rollback period is over",
        },
        preconditions=("identifier",),
        noun="Confirmation",
        consequence=(
            "The data that the last upgrade, restore or rollback set aside is deleted. Only the archive can restore it"
            " then. The data that the cluster serves stays."
        ),
        runs_once=True,
        intent=("delete the previous data",),
    ),
    "Rotate": OperationKind(
        "Passwords change now. Applications must read the new password from the Secret.",
        {"role": "the role, by default all that have rotation enabled"},
        noun="Password rotation",
        consequence=(
            "Direct connections stay open. If the role keeps its name, its old password stops working at once, so "
            "pooled connections can fail until they log in with the new one from the Secret. Otherwise the previous "
            "login works until it is removed. The Secrets of standby clusters keep the old passwords: copy each new "
            "one to them."
        ),
        restarts="Sets the rolling update flag if it changes the superuser or replication password.",
        button="Rotate the password",
        intent=("rotate credentials", "of {role}"),
    ),
    "Backup": OperationKind(
        "A member takes a full base backup, which only adds disk load.",
        {"keep": "`true` exempts the backup from the retention"},
        consequence="The only impact is disk load on the member that takes the backup.",
        button="Back up",
        menu="Back up now",
        intent=("back up the cluster",),
    ),
    "Promote": OperationKind(
        "A standby cluster accepts writes, even if its source may still accept writes, or is unreachable.",
        disturbs=True,
        runs_once=True,
        intent=("promote the standby cluster",),
    ),
    "Demote": OperationKind(
        "The cluster follows `spec.standby`, even if that source may lack some of its commits, or is unreachable.",
        restarts="Restarts the primary as a standby leader. Adding `spec.standby` has the same effect.",
        disturbs=True,
        breaks_transfers=True,
        runs_once=True,
        intent=("demote the cluster to a standby",),
    ),
    "Move": OperationKind(
        "Each member gets a new volume with the class and size in the manifest.",
        consequence=(
            "Each member in turn copies the data to a new volume. Writes pause once, for a few seconds."
            f" {EMPTY_UNLOGGED}"
        ),
        restarts="Recreates each pod whose volume has the wrong storage class or is too large.",
        disturbs=True,
        runs_once=True,
        intent=("move the data to new volumes",),
    ),
    "Restore": OperationKind(
        "Point-in-time recovery in place.",
        {
            "at": "the point in time, such as `2026-12-31T14:05:00Z`, or `latest`",
            "backup": "the backup to start from",
            **_CHECK,
        },
        required=("at",),
        restarts="Restarts all members on the restored data.",
        disturbs=True,
        replaces_data=True,
        breaks_transfers=True,
        runs_once=True,
        intent=("restore the data", "to {at}"),
    ),
    "Migrate": OperationKind(
        "`pgherd migrate` creates it. While the migration runs, the operator restarts nothing.",
        {
            "database": "the database that is migrated",
            "tool": "the name of the migration's program",
            "file": "the name of the migration's SQL file",
            "author": "the user who started the migration, as stated by the command line",
        },
        required=("database",),
        disturbs=True,
        intent=("migrate", "{database}", "with {tool}", "with {file}"),
    ),
    "Import": OperationKind(
        "The operator creates it for `spec.import`.", _TRANSFER, queueing=Queueing.BESIDE, intent=("run the import",)
    ),
    "Export": OperationKind(
        "The operator creates it for `spec.export`.", _TRANSFER, queueing=Queueing.BESIDE, intent=("run the export",)
    ),
}
UNKNOWN = OperationKind("An action of a newer release.")


def describe_actions() -> str:
    """Return the reference text of ``spec.action``."""
    return " ".join(("Action to perform.", *(f"`{action}`: {kind.description}" for action, kind in KINDS.items())))


def describe_arguments() -> str:
    """Return the reference text of ``spec.arguments``."""
    sentences = ["Arguments of the action."]
    for action, kind in KINDS.items():
        meanings = [
            f"`{name}` ({'required: ' if name in kind.required else ''}{meaning})"
            for name, meaning in kind.arguments.items()
        ]
        if meanings:
            sentences.append(f"`{action}`: {', '.join(meanings)}.")
    return " ".join(sentences)
