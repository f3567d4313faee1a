"""Publications for change data capture: the desired ones and the resulting steps."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from pgherd.desired.context import Context
from pgherd.desired.streams.replication import desired_publications, stream_slots
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.databases.contents import Contents, PublicationFacts
from pgherd.facts.observed import NOT_ASKED
from pgherd.facts.unknown import Unknown
from pgherd.plan.databases.publications import in_time, publication_changes
from pgherd.plan.databases.sql_steps import AlterPublication, CreatePublication, DropPublication
from pgherd.plan.plan import Blocked
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import PatchDynamicConfiguration
from tests.pgherd.plan.demo_context import context
from tests.pgherd.plan.worlds import LEADER, make_cluster

EVENT = {"eventType": "stream-type-a"}
ORDERS = frozenset({("public", "orders")})
BOTH = frozenset({"insert", "update"})
NAME = "fes_foo_app_1"
DESIRED = {"foo": {NAME: ORDERS}}


def streams(*entries: dict[str, Any], installed: bool = True, left: bool = False) -> Context:
    ctx = context({"streams": list(entries)})
    return replace(ctx, event_streams_installed=installed, stream_names={"app-1": "x"} if left else {})


def stream(database: str = "foo", application: str = "app-1", *tables: str) -> dict[str, Any]:
    named = tables or ("orders",)
    return {"applicationId": application, "database": database, "tables": dict.fromkeys(named, EVENT)}


def catalogs(**contents: Contents | Unknown) -> Catalogs:
    return Catalogs(server_version=170000, contents=contents)


def test_tables_of_one_application_and_database_are_merged() -> None:
    ctx = streams(stream("foo", "app-1", "orders", "data.items"), stream("foo", "app-1", "bar"), stream("bar", "b"))
    assert desired_publications(ctx) == {
        "foo": {NAME: ORDERS | {("data", "items"), ("public", "bar")}},
        "bar": {"fes_bar_b": ORDERS},
    }
    assert {name for found in (desired_publications(ctx) or {}).values() for name in found} == set(stream_slots(ctx))


def test_publications_are_not_read_without_the_crd_or_without_streams() -> None:
    assert desired_publications(streams(stream(), installed=False)) is None
    assert desired_publications(streams()) is None
    assert desired_publications(streams(left=True)) == {}


def test_missing_one_is_created() -> None:
    assert list(publication_changes(DESIRED, catalogs(foo=Contents(), other=Contents()))) == [
        CreatePublication(
            reason="it does not exist, and spec.streams needs it",
            database="foo",
            name=NAME,
            tables=(("public", "orders"),),
        )
    ]


def test_an_up_to_date_publication_is_left_alone() -> None:
    assert (
        list(publication_changes(DESIRED, catalogs(foo=Contents(None, {NAME: PublicationFacts(ORDERS, BOTH)})))) == []
    )


def test_wrong_tables_or_operations_are_corrected() -> None:
    expected = AlterPublication(
        reason="it does not match spec.streams",
        database="foo",
        name=NAME,
        tables=(("public", "orders"),),
    )
    for found in (PublicationFacts(frozenset(), BOTH), PublicationFacts(ORDERS, BOTH | {"delete"})):
        assert list(publication_changes(DESIRED, catalogs(foo=Contents(None, {NAME: found})))) == [expected]


def test_one_without_its_stream_is_dropped() -> None:
    found = Contents(None, {"fes_foo_gone": PublicationFacts(ORDERS, BOTH), NAME: PublicationFacts(ORDERS, BOTH)})
    dropped = DropPublication(reason="spec.streams no longer needs it", database="foo", name="fes_foo_gone")
    assert list(publication_changes(DESIRED, catalogs(foo=found))) == [dropped]
    assert len(list(publication_changes({}, catalogs(foo=found)))) == 2


def test_missing_or_unreadable_database() -> None:
    assert list(publication_changes(DESIRED, catalogs())) == [
        Blocked(f"publication {NAME}", "database foo does not exist", read_again=True)
    ]
    assert list(publication_changes(DESIRED, catalogs(foo=Unknown("no route"), bar=Unknown("no route")))) == [
        Blocked(f"publication {NAME}", "no route", read_again=True)
    ]


SLOT = {NAME: {"database": "foo", "plugin": "pgoutput", "type": "logical"}}


def slots(seen: Catalogs | Unknown, *, installed: bool = True, **around: Any) -> Any:
    """The slots in the patch for Patroni; None if there are none."""
    world = make_cluster([LEADER], spec={"streams": [stream()], **around.pop("spec", {})}, was={}, **around)
    ctx = replace(world.context, event_streams_installed=installed)
    made = plan_cluster(replace(world, context=ctx, observed=replace(world.observed, catalogs=seen)))
    (patch,) = [step.patch for step in made.steps if isinstance(step, PatchDynamicConfiguration)]
    assert patch["postgresql"] == {"parameters": {"wal_level": "logical"}}
    return patch.get("slots")


def test_a_slot_is_created_after_its_publication() -> None:
    there = catalogs(foo=Contents(None, {NAME: PublicationFacts(ORDERS, BOTH)}))
    assert slots(there) == SLOT
    assert slots(catalogs(foo=Contents())) is None
    assert slots(catalogs()) is None
    assert slots(Unknown("no route to host")) is None
    assert slots(NOT_ASKED) == SLOT, "everything was as wanted at the last look"


def test_a_slot_without_a_consumer_is_not_created() -> None:
    there = catalogs(foo=Contents(None, {NAME: PublicationFacts(ORDERS, BOTH)}))
    assert slots(there, installed=False) is None
    assert slots(NOT_ASKED, options={"enable_database_access": False}) is None


def test_a_slot_is_removed_after_its_publication() -> None:
    """The record of slots tells that there may be one."""
    world = make_cluster([LEADER], spec={}, dynamic={"slots": SLOT})
    ctx = replace(world.context, event_streams_installed=True, stream_slots_left=True)
    gone = {"slots": {NAME: None}}
    there = catalogs(foo=Contents(None, {NAME: PublicationFacts(ORDERS, BOTH)}))
    for seen, patch in ((there, {}), (Unknown("no route"), {}), (catalogs(foo=Contents()), gone), (NOT_ASKED, gone)):
        now = replace(world, context=ctx, observed=replace(world.observed, catalogs=seen))
        assert in_time(now, gone, {"slots": SLOT}) == patch


def test_slots_of_a_user_do_not_wait() -> None:
    mine = {"cdc": {"type": "physical"}}
    assert slots(Unknown("no route to host"), spec={"patroni": {"slots": mine}}) == mine


def test_an_existing_slot_stays_even_if_catalogs_are_unknown() -> None:
    world = make_cluster([LEADER], spec={"streams": [stream()]}, dynamic={"slots": SLOT})
    effective = {"slots": SLOT}
    assert in_time(world, {}, effective) == {}
    changed = {"slots": {NAME: {"database": "foo"}}}
    assert in_time(world, changed, effective) == changed
    assert in_time(world, {"slots": {NAME: None}}, effective) == {"slots": {NAME: None}}
