"""Builds clusters in any state for the planner's tests.

A world has the spec that was applied earlier (``was``), the desired spec (``spec``), and the members with their
problems. Children are decoded from the JSON that an API server would serve after our own applies, including
``managedFields``. "Nothing to do" therefore means the same as in production.

    make_cluster([LEADER, REPLICA], spec={"resources": {"requests": {"cpu": "1"}}}, was={})
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import Any

import msgspec

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql, parse_postgresql
from pgherd.desired.children import desired_children
from pgherd.desired.context import Context
from pgherd.desired.databases.connection_keys import with_connection_keys
from pgherd.desired.databases.secrets import role_secrets
from pgherd.desired.patroni.dynamic_configuration import configuration_patch, managed_keys
from pgherd.desired.pods.wal_volume import wal_environment
from pgherd.desired.template_check import desired_check
from pgherd.facts.key import Key
from pgherd.facts.members import HEALTHY_STATES, Member, MemberRole, MemberStatus, PatroniCluster, PendingChange
from pgherd.facts.objects import decoding, fingerprint
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.objects.view import View
from pgherd.facts.observed import NOT_ASKED, Observed
from pgherd.facts.secret import Secret
from pgherd.facts.unknown import Unknown
from pgherd.forecast.objects import finished_pod
from pgherd.kube.resources import resource_of
from pgherd.observe.instances import instances
from pgherd.observe.patroni_state import read_patroni_state
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.declared import with_declared
from pgherd.plan.comparison.managed_keys import written
from pgherd.plan.comparison.template import images, template_of, with_digest
from pgherd.plan.comparison.template_check import candidate
from pgherd.plan.context import build_context
from pgherd.plan.databases.secrets import without_content
from pgherd.plan.deletion.tear_down import FINALIZER
from pgherd.plan.plan import Plan
from pgherd.plan.planner import plan_cluster
from pgjobs.image_needs import Needs
from pgjobs.keys import ONLY_COPY, READS, ROLLING_UPDATE_FLAG, TEMPLATE_DIGEST
from pgjobs.right_to_lead import Report
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.desired.contexts import manifest as resource_manifest
from tests.pgherd.desired.golden.files import PASSWORD

NOW = datetime(2026, 3, 2, 12, 0, tzinfo=UTC)
KEY = Key("pg-demo", "acid-demo")
MEMBERS = ("node drain", "configuration", "restarts", "rolling update")
"""The concerns that do something to running members."""
PREVIOUS = "00000000000000000000000000000000"
"""Digest of a template that is outdated."""


@dataclass(frozen=True)
class One:
    """A pod and its member.

    * ``role``: Patroni's name for it, or "" if Patroni does not know the member.
    * ``pod``: running, starting (no container yet), crashing, terminating or absent.
    * ``reads``: the label that the replica Service selects if the manifest limits the lag.
    * ``template``: by default that of the live StatefulSet.
    * ``pending``: parameter, old value and new value of each pending restart.
    * ``images``: containers that run another image than the template's.
    * ``message``: the kubelet's message about a crashing container.
    * ``ended``: why the previous container exited.
    * ``killed``: when the previous container was killed for its memory.
    * ``restarts``: how often the container was restarted.
    * ``started``, ``postmaster``: the start times of the pod and of PostgreSQL.
    * ``version``: the server's major version, by default that of the pods. ``minor``: its minor version.
    * ``position``: the WAL position.
    * ``answers``: its Patroni is reachable.
    * ``in_recovery``: the server refuses writes.
    * ``is_empty``: it has no data directory.
    * ``senders``: the name and state of each stream that it sends.
    * ``report``: what it says in an election.
    * ``sidecars``: other containers that the kubelet reports as running.
    * ``failing``: a sidecar that keeps crashing.
    """

    role: str = "replica"
    state: str = "streaming"
    lag: int | None = 0
    timeline: int = 1
    pod: str = "running"
    label: str | None = None
    reads: str = ""
    template: str | None = None
    flagged: bool = False
    pending: tuple[tuple[str, str, str], ...] = ()
    tags: Mapping[str, Any] = field(default_factory=dict)
    images: Mapping[str, str] = field(default_factory=dict)
    annotations: Mapping[str, str] = field(default_factory=dict)
    message: str = "back-off"
    ended: str = ""
    killed: str = ""
    restarts: int = 0
    started: str = "2026-03-02T11:00:00Z"
    postmaster: str = "2026-03-02 11:00:07+00:00"
    version: str = ""
    minor: int = 1
    position: int = 1000
    answers: bool = True
    in_recovery: bool = False
    is_empty: bool = False
    senders: tuple[tuple[str, str], ...] = ()
    report: Report | None = None
    sidecars: tuple[str, ...] = ()
    failing: str = ""

    def but(self, **changes: Any) -> One:
        return replace(self, **changes)

    @property
    def role_label(self) -> str:
        if self.label is not None:
            return self.label
        return {"leader": "master", "standby_leader": "master", "": ""}.get(self.role, "replica")


LEADER = One(role="leader", state="running")
STANDBY_LEADER = One(role="standby_leader", state="streaming")
REPLICA = One()
SYNC = One(role="sync_standby")
STARTING = One(role="", pod="starting")
CRASHING = One(role="", pod="crashing")
TERMINATING = One(pod="terminating")
ABSENT = One(pod="absent")


@dataclass(frozen=True, kw_only=True)
class World:
    """The environment of the members.

    ``spec`` is wanted, ``was`` (default: the same) was applied; ``options`` are configuration options by leaf key,
    ``had`` those at the time of the apply. ``live``: replicas of the StatefulSet where they are not those of ``was``.
    ``without``: names as ``Kind/name`` of children that do not exist; nothing was applied when it is ``"everything"``.
    ``extra``: further children as manifests from other sources. ``dynamic``: Patroni's configuration beyond what
    ``was`` put there. ``patroni``: why it could not be asked. ``metadata`` of the resource; ``status`` its status.
    Without ``is_plain``, a spec that names no replication mode is asynchronous.
    """

    spec: Mapping[str, Any] = field(default_factory=dict)
    was: Mapping[str, Any] | None = None
    options: Mapping[str, Any] = field(default_factory=dict)
    had: Mapping[str, Any] | None = None
    live: int | None = None
    without: Sequence[str] | str = ()
    extra: Sequence[Mapping[str, Any]] = ()
    edited: Sequence[str] = ()
    dynamic: Mapping[str, Any] = field(default_factory=dict)
    patroni: str = ""
    paused: bool = False
    metadata: Mapping[str, Any] = field(default_factory=dict)
    status: Any = None
    statefulset_seen: bool = True
    is_plain: bool = False


def make_cluster(members: Sequence[One], **around: Any) -> Cluster:
    """Build the planner's input. ``around``: fields of :class:`World`."""
    world = World(**around)
    observed = observe(members, world)
    config = configuration(**world.options)
    assert isinstance(observed.manifest, Postgresql)
    return Cluster(observed, config, context(observed, config), NOW)


def seeing(cluster: Cluster, **facts: Any) -> Cluster:
    seen = replace(cluster.observed, **facts)
    return replace(cluster, observed=seen, context=context(seen, cluster.config))


def written_manifest(cluster: Cluster) -> Postgresql:
    """The manifest as written. That of the context keeps the values that are held back."""
    assert isinstance(cluster.observed.manifest, Postgresql)
    return cluster.observed.manifest


def checked(cluster: Cluster) -> Cluster:
    """The cluster after the check of its new pod template has passed, if it needs one."""
    if not cluster.context.template_check.changes:
        return cluster
    passed = finished_pod(desired_check(candidate(cluster.context), Needs()), "uid-of-the-check")
    pods = {**cluster.observed.children.get("Pod", {}), passed.metadata.name: passed}
    seen = replace(cluster.observed, children={**cluster.observed.children, "Pod": pods})
    return replace(cluster, observed=seen, context=context(seen, cluster.config))


def plan(members: Sequence[One], **around: Any) -> Plan:
    return plan_cluster(make_cluster(members, **around))


def observed(members: Sequence[One], **around: Any) -> Observed:
    return observe(members, World(**around))


def lines(made: Plan, *concerns: str) -> list[str]:
    """Return the plan as text: ``step (reason)``, then the blocked changes. It can be limited to some concerns."""
    told = []
    for section in made.sections:
        if concerns and section.concern not in concerns:
            continue
        told += [f"{step.describe()} ({step.reason})" for step in section.steps]
        told += [str(blocked) for blocked in section.blocked]
        told += [f"fault: {section.fault}"] if section.fault else []
    return told


def effects(made: Plan, *concerns: str) -> list[str]:
    """The plan's effects, without reasons."""
    return [
        step.describe()
        for section in made.sections
        if not concerns or section.concern in concerns
        for step in section.steps
        if step in made.effects
    ]


# --- how it is put together -----------------------------------------------------------------------------------------


def observe(members: Sequence[One], world: World) -> Observed:
    resource = _resource(members, world)
    body = msgspec.json.encode(resource)
    seen = decoding.decode(PostgresqlResource, body)
    bare = Observed(KEY, seen, parse_postgresql(resource))
    previous = _update_previous(members, world)
    children = _children(previous, members, world)
    patroni = _cluster(members, world, previous)
    found = Observed(KEY, seen, parse_postgresql(resource), children, patroni=patroni)
    return replace(
        bare,
        children=children,
        surroundings={} if world.without == "everything" else surroundings(previous.config),
        instances=tuple(
            replace(instance, status=status_of(members[instance.ordinal], instance.name, found.pod_version))
            for instance in instances(found.pods, patroni, previous.config.kubernetes.pod_role_label)
        ),
        patroni=patroni,
        patroni_state=read_patroni_state(KEY.name, children),
        catalogs=NOT_ASKED,
    )


def context(seen: Observed, config: OperatorConfiguration) -> Context:
    assert isinstance(seen.manifest, Postgresql)
    return build_context(seen, seen.manifest, config, lambda: Secret(PASSWORD))


def applied(
    manifest: Mapping[str, Any],
    *,
    edited: bool = False,
    whole: Mapping[str, Any] | None = None,
    identity: Mapping[str, Any] | None = None,
) -> View:
    """The stored object after our apply. ``edited``: another manager has taken one of our fields.

    ``whole``: what else is in the object. ``identity``: uid, version and generation.
    """
    stamped = decoding.plain(fingerprint.stamped(manifest))
    owned = fingerprint.field_set(stamped)
    if edited:
        owned.pop("f:spec", None)
    manager = {"manager": "pgherd", "operation": "Apply", "fieldsV1": owned}
    body = {**decoding.plain(whole or {}), **stamped}
    metadata = {**stamped["metadata"], **(identity or _identity(stamped)), "managedFields": [manager]}
    return decoded({**body, "metadata": metadata})


def decoded(body: Mapping[str, Any]) -> View:
    found = decoding.decode(resource_of(body["kind"]).view, msgspec.json.encode(body))
    assert isinstance(found, View)
    return found


def _identity(manifest: Mapping[str, Any]) -> dict[str, Any]:
    name = manifest["metadata"]["name"]
    return {"uid": f"uid-of-{manifest['kind']}-{name}", "resourceVersion": "7", "generation": 1}


def _manifest(members: Sequence[One], world: World, spec: Mapping[str, Any]) -> dict[str, Any]:
    mode = {} if world.is_plain else {"patroni": {"synchronous_mode": False, **(spec.get("patroni") or {})}}
    return resource_manifest(**{"numberOfInstances": _present(members), **spec, **mode})


def _resource(members: Sequence[One], world: World) -> dict[str, Any]:
    made = _manifest(members, world, world.spec)
    metadata = {**made["metadata"], "resourceVersion": "5", "generation": 1, **world.metadata}
    return {**made, "metadata": metadata} | ({} if world.status is None else {"status": world.status})


def _update_previous(members: Sequence[One], world: World) -> Context:
    """The context of the last apply."""
    made = _manifest(members, world, world.spec if world.was is None else world.was)
    made["metadata"] = {**made["metadata"], **world.metadata, "resourceVersion": "5"}
    manifest = parse_postgresql(made)
    options = world.options if world.had is None else world.had
    none = Observed(KEY, None, manifest)
    return context(none, configuration(**options))


def _present(members: Sequence[One]) -> int:
    return sum(member.pod != "absent" for member in members)


def _children(previous: Context, members: Sequence[One], world: World) -> dict[str, dict[str, View]]:
    found: dict[str, dict[str, View]] = {}
    manifests: Iterable[Mapping[str, Any]] = () if world.without == "everything" else desired_children(previous)
    digest, running, configuration = PREVIOUS, {"postgres": "unknown"}, ""
    for manifest in manifests:
        if manifest["kind"] == "StatefulSet":
            manifest = written(_statefulset(dict(manifest), world), managed_keys(previous))
            manifest = with_declared(Observed(KEY, None, previous.postgresql), previous, dict(manifest))
            digest, running = template_of(dict(manifest)), images(dict(manifest))
            configuration = _configuration(manifest)
        name, namespace = manifest["metadata"]["name"], manifest["metadata"].get("namespace", KEY.namespace)
        if f"{manifest['kind']}/{name}" in world.without:
            continue
        edited = f"{manifest['kind']}/{name}" in world.edited
        if manifest["kind"] == "Secret" and "password" in manifest["data"]:
            secret = next(one for one in role_secrets(previous) if one.name == name)
            whole = with_connection_keys(previous, secret, dict(manifest))
            view = applied(without_content(dict(manifest)), edited=edited, whole=whole)
        elif manifest["kind"] == "StatefulSet":
            seen = {"status": {"observedGeneration": 1 if world.statefulset_seen else 0}}
            view = applied(manifest, edited=edited, whole=seen)
        elif manifest["kind"] == "Deployment":
            counts = dict.fromkeys(("replicas", "updatedReplicas", "readyReplicas"), manifest["spec"]["replicas"])
            view = applied(manifest, edited=edited, whole={"status": {"observedGeneration": 1, **counts}})
        else:
            view = applied(manifest, edited=edited)
        found.setdefault(manifest["kind"], {})[_place(name, namespace)] = view
    for ordinal, member in enumerate(members):
        if member.pod != "absent":
            body = pod(ordinal, member, digest, running, previous.postgresql.spec.postgresql.version)
            added = [{"name": "SPILO_CONFIGURATION", "value": configuration}, *wal_environment(previous)]
            body["spec"]["containers"] = [{**one, "env": [*one["env"], *added]} for one in body["spec"]["containers"]]
            found.setdefault("Pod", {})[body["metadata"]["name"]] = decoded(body)
    for manifest in world.extra:
        body = {**manifest, "metadata": {"namespace": KEY.namespace, **_identity(manifest), **manifest["metadata"]}}
        if body["kind"] == "PersistentVolumeClaim" and not previous.config.kubernetes.deletes_last_copy:
            # As after an earlier pass. None omits the label.
            labels = {ONLY_COPY: KEY.name, **body["metadata"].get("labels", {})}
            body["metadata"]["labels"] = {name: value for name, value in labels.items() if value is not None}
        place = _place(body["metadata"]["name"], body["metadata"]["namespace"])
        found.setdefault(manifest["kind"], {})[place] = decoded(body)
    return found


def _configuration(statefulset: Mapping[str, Any]) -> str:
    variables = statefulset["spec"]["template"]["spec"]["containers"][0]["env"]
    return next(one["value"] for one in variables if one["name"] == "SPILO_CONFIGURATION")


def _place(name: str, namespace: str) -> str:
    return name if namespace == KEY.namespace else f"{namespace}/{name}"


def _statefulset(manifest: dict[str, Any], world: World) -> dict[str, Any]:
    made = with_digest(manifest)
    if world.live is not None:
        made = {**made, "spec": {**made["spec"], "replicas": world.live}}
    return made


def pod(ordinal: int, member: One, digest: str, running: Mapping[str, str], version: str = "18") -> dict[str, Any]:
    """A pod as the API server serves it."""
    name = f"{KEY.name}-{ordinal}"
    template = digest if member.template is None else member.template
    annotations = {TEMPLATE_DIGEST: template} if template else {}
    annotations |= {ROLLING_UPDATE_FLAG: "true"} if member.flagged else {}
    container = {"running": {"startedAt": "2026-03-02T11:00:00Z"}}
    if member.pod == "crashing":
        container = {"waiting": {"reason": "CrashLoopBackOff", "message": member.message}}  # type: ignore[dict-item]
    status: dict[str, Any] = {"name": "postgres", "ready": True, "state": container, "restartCount": member.restarts}
    if member.ended:
        status["lastState"] = {"terminated": {"exitCode": 1, "message": member.ended}}
    if member.killed:
        status["lastState"] = {"terminated": {"exitCode": 137, "reason": "OOMKilled", "finishedAt": member.killed}}
    sidecars = [{"name": one, "ready": True, "state": {"running": {}}} for one in member.sidecars]
    if member.failing:
        sidecars.append({"name": member.failing, "ready": False, "state": {"waiting": {"reason": "CrashLoopBackOff"}}})
    statuses = [] if member.pod == "starting" else [status, *sidecars]
    ready = "True" if member.pod in ("running", "terminating") and member.role and not member.failing else "False"
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": name,
            "namespace": KEY.namespace,
            "uid": f"uid-of-{name}",
            "resourceVersion": "6",
            "creationTimestamp": member.started,
            "labels": {"cluster-name": KEY.name, "spilo-role": member.role_label}
            | ({READS: member.reads} if member.reads else {}),
            "annotations": {**annotations, **member.annotations},
            **({"deletionTimestamp": "2026-03-02T11:59:00Z"} if member.pod == "terminating" else {}),
        },
        "spec": {
            "containers": [
                {
                    "name": one,
                    "image": member.images.get(one, image),
                    "env": [{"name": "PGVERSION", "value": version}] if one == "postgres" else [],
                }
                for one, image in sorted(running.items())
            ]
        },
        "status": {
            "phase": "Pending" if member.pod == "starting" else "Running",
            "startTime": member.started,
            "podIP": "" if member.pod == "starting" else f"10.0.0.{ordinal}",
            "containerStatuses": statuses,
            "conditions": [{"type": "Ready", "status": ready}],
        },
    }


def _cluster(members: Sequence[One], world: World, previous: Context) -> PatroniCluster | Unknown:
    if world.patroni:
        return Unknown(world.patroni)
    known = [(ordinal, one) for ordinal, one in enumerate(members) if one.role]
    if not known:
        return Unknown("no pod runs")
    dynamic = {**configuration_patch(previous, {}), **world.dynamic}
    return PatroniCluster(tuple(member_of(*one) for one in known), KEY.name, paused=world.paused, dynamic=dynamic)


def member_of(ordinal: int, one: One) -> Member:
    return Member(
        name=f"{KEY.name}-{ordinal}",
        role=MemberRole(one.role),
        state=one.state,
        timeline=one.timeline,
        lag=Unknown("not told") if one.lag is None else one.lag,
        host=f"10.0.0.{ordinal}",
        pending_restart=bool(one.pending),
        pending_changes=tuple(PendingChange(*change) for change in one.pending),
        tags=one.tags,
    )


def status_of(one: One, name: str, version: str) -> MemberStatus | None:
    """The status from the member's own Patroni; nothing while its container is not running."""
    if not one.role or not one.answers or one.pod not in ("running", "terminating"):
        return None
    up = one.state in HEALTHY_STATES
    role = "primary" if one.role == "leader" and not one.in_recovery else "replica"
    return MemberStatus(
        name=name,
        state="running" if up else one.state,
        role="uninitialized" if one.is_empty else role,
        timeline=one.timeline,
        server_version=int(one.version or version or 18) * 10000 + one.minor if up else Unknown("down"),
        scope=KEY.name,
        pending_restart=bool(one.pending),
        started_at=one.postmaster if up else "",
        position=one.position if up else None,
        streams=one.state == "streaming",
        senders=one.senders,
        report=one.report,
    )


def surroundings(config: OperatorConfiguration) -> dict[str, frozenset[str]]:
    account = config.kubernetes.pod_service_account_name
    return {"ServiceAccount": frozenset({account}), "RoleBinding": frozenset({account})}


def deleted(**annotations: str) -> dict[str, Any]:
    """Metadata of a resource whose deletion was asked for and waits for our finalizer."""
    return {"deletionTimestamp": "2026-03-02T11:59:00Z", "finalizers": [FINALIZER], "annotations": annotations}
