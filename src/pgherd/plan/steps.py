"""The steps of a plan: immutable data that can be shown before anything is executed.

Invariants, the same for every kind of step:

* it is idempotent;
* it carries its own preconditions (uid, resource version, expected leader), so a stale plan fails safely;
* it needs no state from earlier steps, so the next plan after a crash starts from a new observation.

``act/`` has one executor per kind of step. Class names appear in metrics and in the history, so they must not change.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from pgherd.facts.secret import Secret
from pgjobs.member_settings import MANIFEST, SECTION, STOP_AT

Manifest = dict[str, Any]


class Impact(StrEnum):
    """Effect of a step on database clients. The values are stored in the history, so they must not change."""

    NONE = "none"
    RELOAD = "reload"
    PASSWORD = "the former password is refused"
    OWNER = "another role owns the database, but not its tables"
    RESTART_REPLICA = "restart of a replica"
    FEWER_REPLICAS = "fewer replicas"
    NO_MEMBERS = "the database is away until it has members again"
    STOP_WRITES = "restart of the only standby: writes wait for it (synchronous_mode_strict)"
    NO_STANDBY = "an outage: synchronous_mode_strict stops all writes until there is a second member"
    READ_ONLY = "read-only mode: default_transaction_read_only stops all writes of ordinary sessions"
    RESTART_PRIMARY = "restart of the primary"
    SWITCHOVER = "switchover"
    POOLER = "connections through the pooler end"
    TRANSFER = "writes pause and move to another server"
    DESTROY = "data is removed"

    @property
    def pauses_writes(self) -> bool:
        """True if no client can write during the step."""
        return self in (Impact.STOP_WRITES, Impact.RESTART_PRIMARY, Impact.SWITCHOVER)

    @property
    def ends_writes(self) -> bool:
        """True if writes return only after another change."""
        return self in (Impact.NO_MEMBERS, Impact.NO_STANDBY, Impact.READ_ONLY)


_REWORDED: dict[str, str] = {
    Impact.NO_MEMBERS: "an outage: the database is stopped until it has members again",
    Impact.PASSWORD: "the previous password is refused",
}


def describe_impact(stored: str) -> str:
    """Return the text that users read for a value of :class:`Impact`. JSON and the history keep the value."""
    return _REWORDED.get(stored, stored)


@dataclass(frozen=True, kw_only=True)
class Step:
    """One effect on the cluster. ``reason`` is shown by ``pgherd plan --why`` and in events."""

    reason: str
    side_effect: str = ""
    """End of the description of a step that changes or restarts the primary (:mod:`pgherd.plan.slots`)."""

    @property
    def impact(self) -> Impact:
        """Effect on database clients while this step runs."""
        return Impact.NONE

    @property
    def read_again(self) -> bool:
        """True if the step changes the catalogs, so that they must be read again."""
        return False

    @property
    def is_routine(self) -> bool:
        """True if the step only advances a pod's start or resize. Status, history and forecast omit it."""
        return False

    @property
    def subject(self) -> str:
        """The object that is acted on, as ``Kind/name``."""
        return ""

    def describe(self) -> str:
        """Describe the step in one line, without secrets."""
        raise NotImplementedError


def _impact_of_restart(*, primary: bool, stops_writes: bool) -> Impact:
    if primary:
        return Impact.RESTART_PRIMARY
    return Impact.STOP_WRITES if stops_writes else Impact.RESTART_REPLICA


def _named(manifest: Manifest) -> str:
    return f"{manifest['kind']}/{manifest['metadata']['name']}"


@dataclass(frozen=True, kw_only=True)
class Apply(Step):
    """Server-side apply of one manifest. ``manifest`` may hold secrets, so it is never part of a ``repr``."""

    manifest: Manifest = field(repr=False)
    exists: bool = False
    changes: tuple[str, ...] = ()
    takes_over: bool = False
    """Take ownership of another operator's fields first, so that the apply removes those no longer desired."""
    removes: tuple[str, ...] = ()
    """The paths of those fields."""
    ends_replicas: bool = False
    """The StatefulSet is scaled down."""
    changes_template: bool = False
    """The StatefulSet gets a new pod template, which causes a rolling update later."""
    replaces_poolers: bool = False
    """Pods of a connection pooler are replaced or removed."""

    @property
    def subject(self) -> str:
        return _named(self.manifest)

    @property
    def impact(self) -> Impact:
        if self.replaces_poolers:
            return Impact.POOLER
        if not self.ends_replicas:
            return Impact.NONE
        return Impact.FEWER_REPLICAS if self.manifest["spec"]["replicas"] else Impact.NO_MEMBERS

    def describe(self) -> str:
        if not self.exists:
            return f"create {self.subject}"
        shown = f" ({', '.join(self.changes)})" if self.changes else ""
        removed = f", remove {', '.join(self.removes)}" if self.removes else ""
        return f"apply {self.subject}{shown}{removed}"


@dataclass(frozen=True, kw_only=True)
class Adoption:
    """An object of another operator that already matches the desired state.

    With ``as_it_is``, only its annotations and owners are written, because a full apply would change its pods.
    ``removes`` has the paths of the fields that it loses.
    """

    manifest: Manifest = field(repr=False)
    as_it_is: bool = False
    removes: tuple[str, ...] = ()

    @property
    def subject(self) -> str:
        return _named(self.manifest)


@dataclass(frozen=True, kw_only=True)
class Adopt(Step):
    """Take ownership of another operator's objects without restarting any pod.

    ``pods`` (name and uid) are annotated with the template ``digest``. Objects are adopted one by one, and after a
    crash the next pass adopts the rest.
    """

    cluster: str
    namespace: str
    adoptions: tuple[Adoption, ...]
    pods: tuple[tuple[str, str], ...] = ()
    digest: str = ""

    @property
    def subject(self) -> str:
        return f"postgresql/{self.cluster}"

    def describe(self) -> str:
        marked = f", mark {', '.join(name for name, _ in self.pods)}" if self.pods else ""
        losing = (adoption for adoption in self.adoptions if adoption.removes)
        removed = "".join(f"; remove {', '.join(one.removes)} from {one.subject}" for one in losing)
        return f"adopt {', '.join(adoption.subject for adoption in self.adoptions)}{marked}{removed}"


@dataclass(frozen=True, kw_only=True)
class Delete(Step):
    """Delete an object, conditional on its ``uid`` and, if set, its ``resource_version``.

    ``leaves`` names the dependents that keep running, for the description.
    """

    kind: str
    namespace: str
    name: str
    uid: str
    resource_version: str = ""
    propagation: str = "Background"
    destroys_data: bool = False
    leaves: str = ""
    ends_pooler: bool = False
    """The object is a pooler's pod or Deployment."""

    @property
    def subject(self) -> str:
        return f"{self.kind}/{self.name}"

    @property
    def impact(self) -> Impact:
        if self.ends_pooler:
            return Impact.POOLER
        return Impact.DESTROY if self.destroys_data else Impact.NONE

    def describe(self) -> str:
        return f"delete {self.subject}{f', {self.leaves} keep running' if self.leaves else ''}"


@dataclass(frozen=True, kw_only=True)
class ForgetState(Step):
    """Delete Patroni's state from an earlier cluster with this name, whose data no longer exists.

    ``objects``: kind, name and uid. Refused while any claim of a member exists, whatever its labels.
    The class name is a metric label and is stored in the history, so it stays.
    """

    cluster: str
    namespace: str
    objects: tuple[tuple[str, str, str], ...]

    @property
    def subject(self) -> str:
        return f"Patroni/{self.cluster}"

    def describe(self) -> str:
        return f"delete {', '.join(f'{kind}/{name}' for kind, name, _ in self.objects)}"


@dataclass(frozen=True, kw_only=True)
class PatchObject(Step):
    """A JSON merge patch of an object that pgherd does not apply, such as a pod or the cluster resource.

    ``uid`` and ``resource_version`` are preconditions if they are set.
    """

    kind: str
    namespace: str
    name: str
    patch: Manifest = field(repr=False)
    what: str
    uid: str = ""
    resource_version: str = ""
    subresource: str = ""
    is_warning: bool = False
    """True if the ``reason`` names a problem that the user should see in an event."""

    @property
    def subject(self) -> str:
        return f"{self.kind}/{self.name}"

    def describe(self) -> str:
        return f"{self.what} on {self.subject}"


@dataclass(frozen=True, kw_only=True)
class CreateSecret(Step):
    """Create a credential Secret. An existing one keeps its content and is only labeled.

    The password was generated for this plan. If a user, another operator or an earlier pass has created the Secret
    since, its password wins (spec lifecycle 4.4). The step then fails with a Conflict, because the rest of the plan
    uses the wrong password.
    """

    manifest: Manifest = field(repr=False)

    @property
    def subject(self) -> str:
        return _named(self.manifest)

    def describe(self) -> str:
        return f"create {self.subject}"


@dataclass(frozen=True, kw_only=True)
class PatchDynamicConfiguration(Step):
    """``PATCH /config`` of Patroni: keys with null are removed."""

    cluster: str
    patch: Manifest
    addresses: tuple[str, ...]
    stops_writes: bool = False
    """Commits begin to wait for a standby that the cluster does not have."""
    makes_read_only: bool = False
    expects: str = ""
    """If set, the :func:`pgjobs.writer.version` that the configuration must still have."""

    @property
    def is_routine(self) -> bool:
        """The manifest for the archive follows each edit, and changes nothing in the cluster."""
        return list(leaves(self.patch)) == [f"postgresql.{SECTION}.{MANIFEST}"]

    @property
    def impact(self) -> Impact:
        """A standby leader restarts by itself for a new end of its replay."""
        if self.stops_writes:
            return Impact.NO_STANDBY
        if self.makes_read_only:
            return Impact.READ_ONLY
        own = (self.patch.get("postgresql") or {}).get(SECTION) or {}
        return Impact.RESTART_REPLICA if own.get(STOP_AT) else Impact.RELOAD

    @property
    def subject(self) -> str:
        return f"Patroni/{self.cluster}"

    def describe(self) -> str:
        return f"patch dynamic configuration ({', '.join(leaves(self.patch))})"


@dataclass(frozen=True, kw_only=True)
class RestartMember(Step):
    """Restart PostgreSQL in one member.

    Patroni restarts it only if a restart is still pending. With ``started_at``, the condition is instead that the
    postmaster still has this start time. ``stops_writes`` marks the only standby in strict synchronous mode.
    """

    member: str
    address: str
    primary: bool
    started_at: str = ""
    stops_writes: bool = False
    namespace: str = ""
    """Set for a pending restart. The pod gets an annotation if the restart is still pending afterwards."""
    attempt: int = 1

    @property
    def impact(self) -> Impact:
        return _impact_of_restart(primary=self.primary, stops_writes=self.stops_writes)

    @property
    def subject(self) -> str:
        return f"Pod/{self.member}"

    def describe(self) -> str:
        return f"restart PostgreSQL in {self.member}{self.side_effect}"


@dataclass(frozen=True, kw_only=True)
class SetSuperuserPassword(Step):
    """Set the superuser's password from its Secret, through the trusted local socket in the primary's pod.

    Used when the database rejects the operator's login. The step is conditional on the pod's uid.
    """

    namespace: str
    pod: str
    uid: str
    role: str
    password: Secret = field(repr=False)
    method: str

    @property
    def subject(self) -> str:
        return f"role/{self.role}"

    def describe(self) -> str:
        return f"set the password of {self.subject} in Pod/{self.pod}"


@dataclass(frozen=True, kw_only=True)
class RecreatePod(Delete):
    """Delete a pod so that its StatefulSet recreates it from the current template.

    ``stops_writes`` as for :class:`RestartMember`.
    """

    kind: str = "Pod"
    primary: bool = False
    stops_writes: bool = False

    @property
    def impact(self) -> Impact:
        return _impact_of_restart(primary=self.primary, stops_writes=self.stops_writes)

    def describe(self) -> str:
        return f"recreate {self.subject}{self.side_effect}"


def leaves(tree: Manifest, prefix: str = "") -> list[str]:
    """Dotted paths of all values of a nested mapping."""
    paths: list[str] = []
    for key, value in tree.items():
        path = f"{prefix}{key}"
        paths += leaves(value, f"{path}.") if isinstance(value, dict) and value else [path]
    return paths


@dataclass(frozen=True, kw_only=True)
class Wait(Step):
    """Nothing to do yet: come back when something changes, at the latest after ``seconds``."""

    seconds: float

    def describe(self) -> str:
        return "wait"


@dataclass(frozen=True, kw_only=True)
class ChangeClusterRole(PatchDynamicConfiguration):
    """Make the cluster a standby of the host ``follows``, or promote it if that is empty."""

    follows: str

    @property
    def impact(self) -> Impact:
        return Impact.RESTART_PRIMARY if self.follows else Impact.NONE

    def describe(self) -> str:
        return f"become a standby of {self.follows}" if self.follows else "promote the standby cluster"


@dataclass(frozen=True, kw_only=True)
class StopWrites(PatchDynamicConfiguration):
    """Make the cluster a standby of no source, because another one was promoted in its place."""

    @property
    def impact(self) -> Impact:
        return Impact.RESTART_PRIMARY

    def describe(self) -> str:
        return "become read-only"


@dataclass(frozen=True, kw_only=True)
class StoreWriterRecord(PatchDynamicConfiguration):
    """Change only the record of the right to write. ``hands_to`` names the cluster that thereby gets the right."""

    hands_to: str = ""

    @property
    def is_routine(self) -> bool:
        return not self.hands_to

    def describe(self) -> str:
        return f"hand the right to write to {self.hands_to}" if self.hands_to else "record who may write"


@dataclass(frozen=True, kw_only=True)
class Switchover(Step):
    """Switch the primary to ``candidate``. Patroni refuses if ``leader`` is no longer the leader."""

    leader: str
    candidate: str
    address: str
    candidate_address: str = ""

    @property
    def impact(self) -> Impact:
        return Impact.SWITCHOVER

    @property
    def subject(self) -> str:
        return f"Pod/{self.leader}"

    def describe(self) -> str:
        return f"switch over from {self.leader} to {self.candidate}{self.side_effect}"
