"""Steps that only operations use, and the wrapper that ties any step to its operation."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from pgherd.plan.previous_data.decision import Deletion
from pgherd.plan.steps import Impact, Manifest, PatchObject, Step
from pgjobs import ROLLBACK, Goal, Request
from pgjobs.cutover import CutoverArguments, DeletionArguments, RestoreArguments, UpgradeArguments
from pgjobs.migration import MigrationSettings
from pgjobs.transfer import Stage, TransferRequest


def is_bookkeeping(step: Step) -> bool:
    """True if the step only updates the status of an operation."""
    return isinstance(step, PatchObject) and step.subresource == "status"


@dataclass(frozen=True, kw_only=True)
class NoteProgress(PatchObject):
    """Update only the progress in the status of a running operation. That can happen every few seconds, for hours."""

    @property
    def is_routine(self) -> bool:
        return True


class RecordStrategy(PatchObject):
    """Record on the cluster that its upgrade is logical. That is no change of its own."""

    @property
    def is_routine(self) -> bool:
        return True


@dataclass(frozen=True, kw_only=True)
class ProtectOperation(PatchObject):
    """Set the ``finalizers`` of an operation, and then its status. Without that permission, set only the status."""

    finalizers: tuple[str, ...]
    notes_progress: bool = False

    @property
    def is_routine(self) -> bool:
        return self.notes_progress


class ReleaseOperation(PatchObject):
    """Remove the finalizer of an operation. That is no change of its own."""

    @property
    def is_routine(self) -> bool:
        return True


@dataclass(frozen=True, kw_only=True)
class ForOperation(Step):
    """``step``, done because a ``PostgresOperation`` needs it.

    A refusal ends the operation and is written into its status; the health of the cluster does not depend on it. After
    the point of no return, the step ``is_retried`` instead.
    """

    namespace: str
    operation: str
    step: Step
    is_retried: bool = False

    @property
    def impact(self) -> Impact:
        return self.step.impact

    @property
    def is_routine(self) -> bool:
        return self.step.is_routine

    @property
    def subject(self) -> str:
        return self.step.subject

    def describe(self) -> str:
        return self.step.describe()


@dataclass(frozen=True, kw_only=True)
class CreateOperation(Step):
    """Creation of an operation that the manifest asks for. One that exists is left as it is."""

    manifest: Manifest = field(repr=False)

    @property
    def subject(self) -> str:
        return f"{self.manifest['kind']}/{self.manifest['metadata']['name']}"

    def describe(self) -> str:
        return f"create {self.subject}"


@dataclass(frozen=True, kw_only=True)
class _MemberStep(Step):
    """Base class of requests to one member's Patroni."""

    member: str
    address: str

    @property
    def subject(self) -> str:
        return f"Pod/{self.member}"


@dataclass(frozen=True, kw_only=True)
class Failover(_MemberStep):
    """Promote ``member`` in a cluster without a healthy leader. Rows that it lacks are lost."""

    @property
    def impact(self) -> Impact:
        return Impact.SWITCHOVER

    def describe(self) -> str:
        return f"fail over to {self.member}{self.side_effect}"


@dataclass(frozen=True, kw_only=True)
class ReloadMember(_MemberStep):
    """Patroni and PostgreSQL of one member read their configuration again."""

    @property
    def impact(self) -> Impact:
        return Impact.RELOAD

    def describe(self) -> str:
        return f"reload {self.member}"


COPYING = ("creating replica", "starting", "stopping", "stopped", "not started yet")
"""Patroni's states for a member that is being reinitialized."""


@dataclass(frozen=True, kw_only=True)
class RebuildMember(_MemberStep):
    """Reinitialize a replica. Patroni refuses this on a leader.

    The step is skipped as already done if the postmaster's start time differs from ``started_at``. ``repeated`` marks a
    retry, which must not restart a copy that is in progress.
    """

    started_at: str
    repeated: bool = False

    @property
    def impact(self) -> Impact:
        return Impact.RESTART_REPLICA

    def describe(self) -> str:
        return f"reinitialize {self.member}"


@dataclass(frozen=True, kw_only=True)
class PodStep(Step):
    """Base class of commands that run in a pod, conditional on its uid."""

    namespace: str
    member: str
    uid: str

    @property
    def subject(self) -> str:
        return f"Pod/{self.member}"


@dataclass(frozen=True, kw_only=True)
class SubmitJob(PodStep):
    """Base class of requests to a pod (:mod:`pgjobs`), which are safe to repeat."""

    request: Request = field(hash=False)

    @property
    def only_check(self) -> bool:
        return self.request.goal is Goal.CHECK

    @property
    def version(self) -> str:
        """The major version of the data that the request concerns."""
        return self.request.arguments_as(CutoverArguments).version

    @property
    def impact(self) -> Impact:
        return Impact.RESTART_PRIMARY if self.request.goal is Goal.PAUSE else Impact.NONE


class StartUpgrade(SubmitJob):
    """Check and prepare an upgrade. In place, this step counts the write pause, which :class:`BeginSwitch` begins."""

    @property
    def is_logical(self) -> bool:
        return self.request.arguments_as(UpgradeArguments).logical

    @property
    def impact(self) -> Impact:
        return Impact.NONE if self.only_check or self.is_logical else Impact.RESTART_PRIMARY

    def describe(self) -> str:
        if self.only_check:
            return f"check whether {self.member} can be upgraded to PostgreSQL {self.version}"
        if self.is_logical:
            return f"replicate to PostgreSQL {self.version} in {self.member}, once every check has passed"
        return f"upgrade {self.member} to PostgreSQL {self.version}, once every check has passed"


class StartRestore(SubmitJob):
    """Restore from the archive, and wait for a :class:`BeginSwitch`, or without a server a :class:`NameData`."""

    @property
    def arguments(self) -> RestoreArguments:
        return self.request.arguments_as(RestoreArguments)

    @property
    def impact(self) -> Impact:
        return Impact.NONE if self.only_check or self.arguments.no_server else Impact.RESTART_PRIMARY

    def describe(self) -> str:
        data = f"the data of {self.arguments.time}"
        if self.only_check:
            return f"check whether {data} can be restored in {self.member}"
        then = "" if self.arguments.no_server else ", then swap them"
        return f"restore {data} in {self.member}, next to the current data{then}"


class CopyBeside(SubmitJob):
    """Create a standby of the new version next to a replica's data."""

    def describe(self) -> str:
        return f"copy PostgreSQL {self.version} to {self.member}, next to its data"


class GiveUp(SubmitJob):
    """Stop a pod's job, which then deletes what it has prepared. The current data keeps serving."""

    def describe(self) -> str:
        return f"cancel the preparations in {self.member}"


@dataclass(frozen=True, kw_only=True)
class EndMigration(SubmitJob):
    """Remove the temporary role and the invalid indexes of a migration, unless its guard has done so."""

    outcome: str
    waited: float | None = None
    """Longest wait of a client in seconds; None if the guard has not reported it."""

    def describe(self) -> str:
        return f"end the migration of {self.request.arguments_as(MigrationSettings).database}: {self.outcome}"


@dataclass(frozen=True, kw_only=True)
class DeletePreviousData(SubmitJob):
    """A rollback is no longer possible afterwards."""

    deletion: Deletion

    @property
    def identifiers(self) -> tuple[str, ...]:
        """The system identifiers of the data to delete."""
        return self.request.arguments_as(DeletionArguments).identifiers

    def describe(self) -> str:
        if self.request.arguments_as(DeletionArguments).diverged:
            return f"remove the diverged commits that {self.member} kept"
        return f"remove the data of PostgreSQL {self.version} that {self.member} kept"


@dataclass(frozen=True, kw_only=True)
class ExchangeData(SubmitJob):
    """Swap in the prepared data of version ``target``. The step that started the job counts the write pause."""

    address: str
    target: str

    def describe(self) -> str:
        return f"switch to the prepared data in {self.member}"


@dataclass(frozen=True, kw_only=True)
class TakeOver(SubmitJob):
    """Cut over to version ``target``, which logical replication has kept up to date. The poolers pause meanwhile."""

    address: str
    target: str

    def describe(self) -> str:
        again = " again" if self.request.kind == ROLLBACK else ""
        return f"PostgreSQL {self.target} takes over{again} in {self.member}, with every row"


class BeginSwitch(TakeOver):
    """Let the job of an upgrade in place or a restore stop the server. The step that started it counts the pause."""

    @property
    def impact(self) -> Impact:
        return Impact.NONE

    def describe(self) -> str:
        return f"switch to the prepared data in {self.member}"


@dataclass(frozen=True, kw_only=True)
class ReadUpgrade(PodStep):
    """Read the progress of Spilo's upgrade script and record it on the pod."""

    job: str

    def describe(self) -> str:
        return f"read the upgrade progress of {self.member}"


@dataclass(frozen=True, kw_only=True)
class RunTransfer(PodStep):
    """Start the worker of an import or export, unless it runs with this ``request``. ``secret`` holds the URL."""

    cluster: str
    secret: str
    request: TransferRequest
    again: bool = False
    """A worker had this request, and has fallen silent."""
    moves_writes: bool = False

    @property
    def impact(self) -> Impact:
        return Impact.TRANSFER if self.moves_writes and not self.again else Impact.NONE

    @property
    def is_routine(self) -> bool:
        return self.again

    def describe(self) -> str:
        goal = {
            Stage.FOLLOW: "copy and follow the databases",
            Stage.SWITCH: "move the writes to the target",
            Stage.BACK: "return the writes to the source",
        }.get(self.request.stage, "clean up both servers")
        return f"{self.request.direction} in {self.member}: {goal}"


@dataclass(frozen=True, kw_only=True)
class RedirectSecrets(Step):
    """Point the labelled Secrets of applications at the side that takes the writes (:mod:`pgherd.desired.redirect`).

    ``moved`` is that of the worker's report. ``secret`` holds the URL. ``is_last`` also removes the label.
    """

    namespace: str
    cluster: str
    secret: str
    direction: str
    moved: Mapping[str, str] | None = field(hash=False)
    is_last: bool = False

    def describe(self) -> str:
        action = "release" if self.is_last else "redirect"
        return f"{self.direction}: {self.reason}; {action} any labelled Secrets"


@dataclass(frozen=True, kw_only=True)
class AbandonTransfer(Step):
    """Drop the slots and subscriptions on the other server of an import or export. ``member`` is empty if none runs."""

    namespace: str
    member: str
    secret: str
    request: TransferRequest

    def describe(self) -> str:
        return f"{self.request.direction}: drop the slots and subscriptions on the other server"


@dataclass(frozen=True, kw_only=True)
class NameData(PatchObject):
    """Set another system identifier in Patroni's store. The member that kept this data becomes the leader.

    All members switch to that data. ``addresses`` are the running members to notify, the leader first.
    With etcd, the first of the ``writers`` (pods) that can do so writes the identifier. It also updates the copy.
    """

    version: str
    writers: tuple[str, ...] | None = None
    addresses: tuple[str, ...] = ()

    @property
    def identifier(self) -> str:
        return str(self.patch["metadata"]["annotations"]["initialize"])

    @property
    def impact(self) -> Impact:
        return Impact.RESTART_PRIMARY

    def describe(self) -> str:
        return f"return to the data of PostgreSQL {self.version}"


@dataclass(frozen=True, kw_only=True)
class RequestBackup(Step):
    """Start a full base backup in a member's pod. Repeating a ``request`` takes no second backup.

    ``with_walg`` is for Spilo, which reports nothing. There, each step that ``polls`` looks for the result.
    """

    namespace: str
    request: str
    pod: str
    uid: str
    with_walg: bool = False
    polls: bool = False
    keep: bool = False

    @property
    def is_routine(self) -> bool:
        return self.polls

    @property
    def subject(self) -> str:
        return f"Pod/{self.pod}"

    def describe(self) -> str:
        kept = ", and keep it" if self.keep else ""
        return f"{'read the state of the' if self.polls else 'take a full'} base backup in {self.pod}{kept}"
