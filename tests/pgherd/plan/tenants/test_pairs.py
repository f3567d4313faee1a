"""An object holds its data on both clusters of a pair, and is told which one to name."""

from __future__ import annotations

import itertools
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import msgspec
import pytest

from pgherd.api.manifest.tenants import Tenants
from pgherd.desired.tenants.admission import admit
from pgherd.desired.tenants.branches import Circumstances
from pgherd.desired.tenants.offer import Offer, offer_of
from pgherd.desired.tenants.pair import Lineage, Pair, Past, lineage_of
from pgherd.facts.databases.ownership import OwnedDatabase, OwnedRole, Ownership, TenantRecord
from pgherd.facts.databases.tenant_facts import RecordedObjects
from pgherd.facts.key import Key
from pgherd.facts.objects.tenants import Answer, DatabaseRequest, ListedTenant, TenantReason
from pgherd.facts.source import SourceCluster
from pgherd.facts.unknown import Unknown
from pgherd.plan.tenants.directions import with_directions
from pgherd.plan.tenants.removal import held_records, list_tenants
from pgjobs.keys import TENANTS_REVIEWED
from pgjobs.writer import Record, as_patch
from tests.pgherd.plan.demo_context import context
from tests.pgherd.plan.worlds import LEADER, make_cluster
from tests.support.kube.tenant_objects import database_request

A, B, C, FAR, OWN = Key("db", "a"), Key("db", "b"), Key("db", "c"), Key("far", "b"), Key("wiki", "own")
RECORD = TenantRecord(Key("wiki", "main"), "wiki_main", "wiki_main")
OWNERSHIP = Ownership(18, {"wiki_main": OwnedRole(RECORD)}, {"wiki_main": OwnedDatabase("wiki_main")})
SEEN = [ListedTenant(namespace="wiki", name="main", database="wiki_main", state="Served", definition="crd")]
WIKI, NOBODY = Tenants(namespaces=["wiki"]), Tenants(namespaces=["git"])
REMOVAL = {"roles": "drop", "databases": "drop", "destroyDataOf": ["wiki_main"]}


def primary(key: Key, followed: Key | str | None = None, **facts: Any) -> Lineage:
    """``followed`` is its source before a promotion. A text stands for one that the operator does not know."""
    past = None if followed is None else Past(3, f"uid of {followed}")
    return replace(Lineage(cluster=key, uid=f"uid of {key}", consent=WIKI, accepts_writes=True, past=past), **facts)


def standby(key: Key, source: Key | None, **facts: Any) -> Lineage:
    """It has no record, as after an update from 0.3.0."""
    return primary(key, is_standby=True, accepts_writes=False, source=source, **facts)


def request(names: Key, served_by: Key | None, *, ready: bool = False, **spec: Any) -> DatabaseRequest:
    status = {"servedBy": str(served_by), "database": "wiki_main"} if served_by else {}
    conditions = [{"type": "Ready", "status": str(ready)}]
    manifest = database_request("wiki/main", str(names), **spec) | {"status": {**status, "conditions": conditions}}
    return msgspec.convert(manifest, DatabaseRequest)


def pair(cluster: Key, *lineages: Lineage) -> Pair:
    return Pair(cluster, {one.cluster: one for one in lineages})


def offer(lineage: Lineage) -> Offer:
    given = offer_of(context({"tenants": {"namespaces": []}, "removal": REMOVAL}))
    return replace(given, cluster=lineage.cluster, consent=lineage.consent)


def entry(asked: DatabaseRequest | None, own: Lineage, *others: Lineage) -> str:
    """Return the tenant's state and note on the first cluster. Only a released one may be removed or assigned."""
    facts = offer(own), pair(own.cluster, own, *others), OWNERSHIP, RecordedObjects({RECORD.owner: asked}, "crd")
    listed = list_tenants(*facts, SEEN)[RECORD]
    assert (RECORD in held_records(*facts)) == (listed.state != "Released")
    return f"{listed.state}: {listed.message}".removesuffix(": ")


def stages(b: Key) -> dict[str, tuple[Lineage, Lineage]]:
    return {
        "before": (primary(A), standby(b, A)),
        "demoting": (standby(A, b, is_changing_role=True), standby(b, A)),
        "two standbys": (standby(A, b), standby(b, A)),
        "switched by 0.3.0": (standby(A, b), primary(b)),
        "switched": (standby(A, b), primary(b, A)),
        "switched back": (primary(A, b), standby(b, A)),
        "source is down": (primary(A, accepts_writes=False), primary(b, A)),
        "two writers": (primary(A), primary(b, A)),
    }


@pytest.mark.parametrize("b", [B, FAR], ids=str)
@pytest.mark.parametrize("stage", stages(B))
def test_an_object_holds_its_data_on_both_clusters_in_each_stage(stage: str, b: Key) -> None:
    both = stages(b)[stage]
    for names, served_by, ready in itertools.product((A, b), (A, b, None), (False, True)):
        for own, other in (both, both[::-1]):
            is_served = not own.is_standby and own.cluster in (names, served_by)
            state = entry(request(names, served_by, ready=ready), own, other).partition(":")[0]
            assert state == ("Served" if is_served else "Held")


@pytest.mark.parametrize("stage", stages(B))
def test_a_deleted_object_is_released_on_both_clusters(stage: str) -> None:
    both = stages(B)[stage]
    assert entry(None, *both) == entry(None, *both[::-1]) == "Released: its object was deleted"


def test_each_cluster_says_why_it_does_not_serve_a_tenant() -> None:
    old, new = stages(B)["switched"]
    assert entry(request(A, A), new, old) == "Held: its spec.cluster still names the standby db/a"
    assert entry(request(A, A), old, new) == "Held: its object names this standby"
    assert entry(request(B, B, ready=True), old, new) == "Held: its object names db/b"


def test_a_second_standby_has_the_same_data() -> None:
    assert entry(request(C, C), primary(B, A), standby(A, B), standby(C, A)).startswith("Held")


def test_a_clone_has_other_data_once_the_object_is_ready_there() -> None:
    clusters = (primary(A), standby(B, A), primary(C))
    assert entry(request(C, A), *clusters) == "Served"
    assert entry(request(C, C, ready=True), *clusters) == "Released: its object uses another database"


@pytest.mark.parametrize("source", [[], [primary(A, accepts_writes=False)]], ids=["deleted", "down"])
def test_a_standby_that_was_promoted_without_a_record_keeps_the_tenants_of_its_source(source: list[Lineage]) -> None:
    assert entry(request(A, A), primary(B), *source).endswith("remove its namespace from spec.tenants.namespaces")
    assert entry(request(A, A), primary(B, consent=NOBODY), *source).startswith("Released")
    assert entry(None, primary(B), *source).startswith("Released")


@pytest.mark.parametrize("consent", [WIKI, NOBODY], ids=["admitted", "not admitted"])
@pytest.mark.parametrize("asked", [None, request(A, A), request(C, C, ready=True)], ids=["absent", "lost", "other"])
def test_only_the_owner_ends_the_hold_of_a_hidden_partner(asked: DatabaseRequest | None, consent: Tenants) -> None:
    promoted = primary(B, "a cluster elsewhere", consent=consent)
    assert entry(asked, promoted, primary(C)).endswith(f"If none does: annotate this cluster with {TENANTS_REVIEWED}=3")
    assert entry(asked, replace(promoted, past=Unknown("no answer")), primary(C)).startswith("Missing")
    assert entry(asked, standby(B, None, consent=consent), primary(C)).startswith("Missing")
    is_still_unknown = asked is not None and asked.cluster == A and consent is WIKI
    reviewed = entry(asked, replace(promoted, past=None), primary(C))
    assert reviewed.startswith("Missing" if is_still_unknown else "Released")


@pytest.mark.parametrize("a", [A, FAR], ids=str)
def test_the_consent_of_the_cluster_that_served_an_object_counts(a: Key) -> None:
    promoted = primary(B, a, consent=NOBODY)
    assert entry(request(a, a), promoted, standby(a, B)).startswith("Held")
    assert entry(request(a, a), promoted, standby(a, B, consent=NOBODY)).startswith("Released")
    assert entry(request(a, B), promoted, standby(a, B)).startswith("Released")


def test_a_manifest_in_another_namespace_keeps_no_login_and_attracts_no_tenant() -> None:
    for own in (standby(OWN, A), primary(OWN, A), primary(OWN, "a cluster elsewhere")):
        assert entry(request(OWN, OWN), primary(A, consent=NOBODY), own).startswith("Released")
        assert entry(None, primary(A), own).startswith("Released")
        assert directions(A, own) == directions(A, primary(A, accepts_writes=False), own) == ""


def directions(names: Key, *lineages: Lineage, **spec: Any) -> str:
    waiting = Answer(TenantReason.WAITING_FOR_CLUSTER)
    return with_directions(waiting, request(names, names, **spec), pair(names, *lineages)).message.removeprefix(". ")


@pytest.mark.parametrize(
    ("lineages", "text"),
    [
        (
            stages(B)["switched"],
            "Cluster db/b has the right to write. To fix: set spec.cluster to {namespace: db, name: b}",
        ),
        (stages(FAR)["switched by 0.3.0"], "set spec.cluster to {namespace: far, name: b}"),
        ((standby(A, C), standby(C, B), primary(B)), "set spec.cluster to {namespace: db, name: b}"),
        (stages(B)["demoting"], "Wait until the switch between clusters has ended"),
        (stages(B)["two standbys"], "Wait until the switch between clusters has ended"),
        ((standby(A, B, is_changing_role=True), primary(B)), "Wait until the switch between clusters has ended"),
        ((standby(A, None, source_host="db.example.org"),), "Its data comes from db.example.org"),
        (stages(B)["source is down"], "If it has replaced db/a: set spec.cluster to {namespace: db, name: b}"),
        ((primary(B, A), primary(C)), "If it has replaced db/a: set spec.cluster to {namespace: db, name: b}"),
        ((standby(A, B), primary(B, consent=NOBODY)), "the owner of cluster db/b must copy spec.tenants from db/a"),
        (
            (standby(A, B, consent=Tenants(namespaces=["wiki"], assign={"forge": "wiki/main"})), primary(B)),
            "must copy spec.tenants",
        ),
    ],
)
def test_a_waiting_object_is_told_where_its_data_is(lineages: tuple[Lineage, ...], text: str) -> None:
    assert text in directions(A, *lineages)


def test_no_object_is_sent_to_a_clone_or_to_one_of_two_promoted_standbys() -> None:
    down = primary(A, accepts_writes=False)
    assert directions(A, down, primary(C)) == directions(A, down, primary(B, A), primary(C, A)) == ""


def test_a_partner_without_the_assignment_asks_for_it() -> None:
    record = replace(RECORD, database="forge", role="forge")
    ownership = Ownership(18, {"forge": OwnedRole(record)}, {"forge": OwnedDatabase("forge")})
    asked = request(B, A)
    asked = msgspec.structs.replace(asked, status=msgspec.structs.replace(asked.status, database="forge"))
    offer = offer_of(context({"tenants": {"namespaces": ["wiki"]}}))
    [answer] = admit([asked], offer, ownership, (), Circumstances(datetime.now(UTC))).values()
    assert isinstance(answer, Answer)
    assert answer.message.endswith("must give forge to this object in spec.tenants.assign")


@pytest.mark.parametrize(
    ("record", "reviewed", "past"),
    [
        (None, "", None),
        (Record("own", turn=2, partner="other"), "", Past(2, "other")),
        (Record("own", turn=2, partner="other"), "2", None),
        (Record("own", turn=4, partner="other"), "2", Past(4, "other")),
        (Record("original", turn=2, partner="other"), "", Past(2)),
    ],
)
def test_a_review_lasts_until_the_next_switch(record: Record | None, reviewed: str, past: Past | None) -> None:
    dynamic = as_patch(record) if record else {}
    cluster = make_cluster([LEADER], metadata={"annotations": {TENANTS_REVIEWED: reviewed}}, dynamic=dynamic)
    lineage = lineage_of(cluster.observed, cluster.context, "own")
    assert (lineage.past, lineage.accepts_writes) == (past, True)


@pytest.mark.parametrize(("name", "source"), [("b", Key("pg-demo", "b")), ("b.far", FAR), ("", None)])
def test_a_standby_without_a_record_is_known_by_its_source(name: str, source: Key | None) -> None:
    cluster = make_cluster([LEADER], spec={"standby": {"standby_host": name or "db.example.org"}})
    lineage = lineage_of(replace(cluster.observed, source_cluster=SourceCluster(name)), cluster.context, "own")
    assert (lineage.source, lineage.is_standby, lineage.accepts_writes) == (source, True, False)
