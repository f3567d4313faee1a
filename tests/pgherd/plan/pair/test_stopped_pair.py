"""From the caches to the plan: each way to stop, in each run state, for a source and for its standby."""

from __future__ import annotations

import json
from dataclasses import replace

import msgspec
import pytest

from pgherd.desired.patroni.standby_section import SECTION
from pgherd.facts.patroni_state import NO_CONFIGURATION, PatroniState
from pgherd.facts.run_state import RunState
from pgherd.facts.source import SourceCluster
from pgherd.facts.unknown import Unknown
from pgherd.kube.caches import Caches
from pgherd.kube.resources import CLAIMS, CONFIG_MAPS, PODS, POSTGRESQLS, SERVICES, STATEFUL_SETS
from pgherd.observe.followers import followers
from pgherd.observe.source_cluster import source_cluster
from pgherd.plan.plan import START
from pgherd.plan.planner import plan_cluster
from pgherd.plan.stopping.start_mark import MarkStart
from pgjobs.keys import RECOVERY_REVIEWED, SOURCE_IS_GONE, STARTING, WAL_END
from pgjobs.writer import Record, as_patch
from tests.pgherd.desired.contexts import manifest
from tests.pgherd.plan.pair.pairs import CONFIRMED, OWN, answering
from tests.pgherd.plan.worlds import KEY, LEADER, STANDBY_LEADER, effects, make_cluster, seeing

STOPS = pytest.mark.parametrize("stop", [{"hibernated": True}, {"numberOfInstances": 0}], ids=["hibernated", "zero"])
OTHER, WRITABLE = "acid-b", {"ttl": 30}
FOLLOWS = {"standby": {"standby_host": KEY.name}}
PROMOTED = Record("b", holder="b", partner=OWN, rival=f"{KEY.name}:5432", promoted_at=60)


def other_cluster(  # noqa: PLR0913
    spec, *, namespace=KEY.namespace, replicas=1, is_marked=False, stored=WRITABLE, annotations=None, end=1000
):
    """Return caches with the other cluster. Its pod is pending, so nothing but its run state shows that it lives."""
    caches = Caches()

    def add(kind, name, annotations=None, uid="", **content):
        labels = {"cluster-name": OTHER}
        metadata = {"name": name, "namespace": namespace, "uid": uid, "resourceVersion": "1", "labels": labels}
        body = {"metadata": metadata | {"annotations": annotations or {}}, **content}
        caches.store(kind).put(msgspec.json.decode(msgspec.json.encode(body), type=kind.view))

    add(POSTGRESQLS, OTHER, annotations, "b", spec=manifest(**spec)["spec"])
    add(SERVICES, OTHER, spec={"clusterIP": "10.0.0.9"})
    variables = ("DCS_ENABLE_KUBERNETES_API", "KUBERNETES_USE_CONFIGMAPS")
    container = {"name": "postgres", "env": [{"name": name, "value": "true"} for name in variables]}
    add(STATEFUL_SETS, OTHER, spec={"replicas": replicas, "template": {"spec": {"containers": [container]}}})
    add(CLAIMS, f"pgdata-{OTHER}-0", {STARTING: "true"} if is_marked else {})
    add(CONFIG_MAPS, f"{OTHER}-config", {"config": json.dumps(stored)})
    add(CONFIG_MAPS, f"{OTHER}-leader", {"optime": str(end), WAL_END: str(end)} if end else {})
    if replicas:
        add(PODS, f"{OTHER}-0", status={"phase": "Pending"})
    return caches


def promotion(caches):
    """Return the source's state, and why the confirmed promotion is held back."""
    dynamic = {SECTION: {"host": OTHER}} | as_patch(Record(OWN, asks=True))
    leader, was = STANDBY_LEADER.but(state="running", position=1000), {"standby": {"standby_host": OTHER}}
    cluster = make_cluster([leader], spec={}, was=was, dynamic=dynamic, metadata=CONFIRMED)
    source = source_cluster(caches, cluster.postgresql, cluster.config, cluster.observed.patroni)
    made = plan_cluster(answering(seeing(cluster, source_cluster=source), source.without_answer("refused")))
    because = "".join(one.because for one in made.blocked if one.what == "the promotion")
    assert ("promote the standby cluster" in effects(made)) != bool(because)
    return source.state, because


@STOPS
@pytest.mark.parametrize(
    ("is_stopped", "objects", "state", "cause"),
    [
        (True, {}, RunState.STOPPING, "it has not stopped yet"),
        (True, {"replicas": 0}, RunState.STOPPED, ""),
        (True, {"replicas": 0, "end": 1001}, RunState.STOPPED, "was stopped with WAL up to 0/3E9"),
        (True, {"replicas": 0, "end": 0}, RunState.STOPPED, "has not recorded where its commits end"),
        (False, {"replicas": 0}, RunState.STARTING, "its manifest starts it again"),
        (False, {"is_marked": True}, RunState.STARTING, "if it cannot start, run pgherd hibernate acid-b"),
        (False, {}, RunState.RUNNING, ""),
    ],
)
def test_a_promotion_follows_the_run_state_of_the_source(stop, is_stopped, objects, state, cause):
    found, because = promotion(other_cluster(stop if is_stopped else {}, **objects))
    assert (found, bool(because)) == (state, bool(cause))
    assert cause in because


@pytest.mark.parametrize(
    ("stop", "command"), [({"hibernated": True}, "wake acid-b"), ({"numberOfInstances": 0}, "scale acid-b 1")]
)
def test_the_cure_undoes_the_stop(stop, command):
    assert f"To fix: pgherd {command} -n " in promotion(other_cluster(stop, replicas=0, end=1001))[1]


def start(stop, caches, spec=None, stored=WRITABLE, **observed):
    """Return what holds back the start of the stopped cluster; None if it gets a member."""
    spec = {"numberOfInstances": 1, **(spec or {})}
    cluster = make_cluster([], spec=spec, was=spec | stop)
    found = tuple(followers(caches, cluster.observed))
    state, source = PatroniState(configuration=stored), SourceCluster(uid="b" if "standby" in spec else "")
    made = plan_cluster(seeing(cluster, patroni_state=state, source_cluster=source, followers=found, **observed))
    held = next((one for one in made.blocked if one.what == START), None)
    assert bool(effects(made, "pods")) == (held is None)
    return held


def standby(record, spec=FOLLOWS, **objects):
    stored = {SECTION: {"host": KEY.name}} | as_patch(record._replace(partner=OWN))
    return other_cluster(spec, stored=stored, **objects)


@STOPS
@pytest.mark.parametrize("is_stopped", [False, True])
@pytest.mark.parametrize("objects", [{}, {"is_marked": True}, {"replicas": 0}])
def test_a_source_does_not_start_beside_a_promoted_standby_in_any_state(stop, is_stopped, objects):
    held = start(stop, other_cluster(stop if is_stopped else {}, stored=as_patch(PROMOTED), **objects))
    assert held.needs_user
    assert held.because.endswith(f"postgresql acid-b {RECOVERY_REVIEWED}=1970-01-01T00:01:00Z")


@STOPS
def test_a_record_in_another_namespace_holds_nothing_back_without_proof_of_the_data(stop):
    assert start(stop, other_cluster({}, namespace="theirs", stored=as_patch(PROMOTED))) is None


@STOPS
def test_a_fork_takes_one_annotation(stop):
    caches = other_cluster({}, stored=as_patch(PROMOTED), annotations={RECOVERY_REVIEWED: "1970-01-01T00:01:00Z"})
    assert start(stop, caches) is None
    assert "despite spec.standby" in start(stop, caches, {"standby": {"standby_host": OTHER}}).because


@STOPS
@pytest.mark.parametrize(
    ("record", "is_held"),
    [
        pytest.param(PROMOTED._replace(partner="earlier"), True, id="the source was recreated"),
        pytest.param(PROMOTED._replace(partner="c", rival="acid-c:5432"), False, id="another source"),
        pytest.param(PROMOTED._replace(cluster="copied"), False, id="a copy of the record"),
        pytest.param(PROMOTED._replace(rival=""), False, id="a handover"),
    ],
)
def test_the_record_names_the_source(stop, record, is_held):
    assert (start(stop, other_cluster({}, stored=as_patch(record))) is not None) == is_held


@STOPS
@pytest.mark.parametrize("spec", [{}, {"standby": {"standby_host": OTHER}}])
@pytest.mark.parametrize(
    ("record", "around", "is_held"),
    [
        pytest.param(Record("b"), {}, False, id="not requested"),
        pytest.param(Record("b"), {"spec": {}}, True, id="not yet recorded"),
        pytest.param(Record("b", asks=True, silent_since=5), {"spec": {}}, True, id="counts the silence"),
        pytest.param(Record("b", asks=True, silent_since=5), {}, True, id="just withdrawn"),
        pytest.param(Record("b", asks=True, silent_since=5), {"spec": {}, "replicas": 0}, False, id="no members"),
        pytest.param(Record("b", consent="old"), {"annotations": {SOURCE_IS_GONE: "new"}}, True, id="confirmed"),
        pytest.param(
            Record("b", asks=True, consent="old"),
            {"spec": {}, "annotations": {SOURCE_IS_GONE: "old"}},
            False,
            id="refuted",
        ),
    ],
)
def test_a_start_waits_until_an_asking_standby_has_noticed_it(stop, spec, record, around, is_held):
    held = start(stop, standby(record, **around), spec)
    assert (held is not None) == is_held
    assert held is None or ("acid-b is to be promoted" in held.because and not held.needs_user)


@STOPS
@pytest.mark.parametrize(
    ("stored", "is_held"),
    [(WRITABLE, True), ({SECTION: {"host": OTHER}}, False), (NO_CONFIGURATION, False), (Unknown("damaged"), False)],
)
def test_a_primary_with_a_standby_section_starts_only_to_hand_over(stop, stored, is_held):
    held = start(stop, Caches(), {"standby": {"standby_host": OTHER}}, stored)
    assert (held is not None and "despite spec.standby. To fix: if another cluster" in held.because) == is_held


@STOPS
def test_it_stays_stopped_without_its_statefulset(stop):
    assert start(stop, other_cluster({}, stored=as_patch(PROMOTED)), children={"StatefulSet": {}}).alarm


def with_claim(cluster, annotations):
    body = {"metadata": {"name": f"pgdata-{KEY.name}-0", "namespace": KEY.namespace, "annotations": annotations}}
    claims = {body["metadata"]["name"]: msgspec.json.decode(msgspec.json.encode(body), type=CLAIMS.view)}
    return replace(
        cluster, observed=replace(cluster.observed, children={**cluster.observed.children, CLAIMS.kind: claims})
    )


def marks(cluster):
    (steps,) = (section.steps for section in plan_cluster(cluster).sections if section.concern == "pods")
    return [step.patch["metadata"]["annotations"][STARTING] if isinstance(step, MarkStart) else "..." for step in steps]


def test_the_start_mark_lasts_from_before_the_first_pod_until_a_leader():
    spec = {"numberOfInstances": 1}
    assert marks(with_claim(make_cluster([], spec=spec, was={"numberOfInstances": 0}), {}))[:2] == ["true", "..."]
    assert None not in marks(with_claim(make_cluster([], spec=spec), {STARTING: "true"}))
    assert marks(with_claim(make_cluster([LEADER], spec=spec), {STARTING: "true"})) == [None]
