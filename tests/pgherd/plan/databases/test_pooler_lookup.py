"""The databases that need the poolers' lookup function, and the steps that create it."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pgherd.desired.databases import pooler_lookup
from pgherd.desired.databases.pooler_lookup import DesiredLookup, desired_lookup
from pgherd.errors import Fault
from pgherd.facts.databases.catalogs import Catalogs, RoleFacts
from pgherd.facts.databases.contents import Contents, FunctionFacts, LookupFacts
from pgherd.facts.unknown import Unknown
from pgherd.plan.databases.pooler_lookup import lookup_changes
from pgherd.plan.databases.sql_steps import InstallLookup
from pgherd.plan.plan import Blocked
from pgherd.plan.planner import CONCERNS
from pgherd.plan.poolers.deployments import plan_poolers
from tests.pgherd.plan.demo_context import context
from tests.pgherd.plan.worlds import LEADER, make_cluster

DESIRED = DesiredLookup("pooler", "pooler")
FUNCTION = FunctionFacts(
    language="sql",
    source=pooler_lookup.SOURCE,
    definer=True,
    settings=("search_path=pg_catalog, pg_temp",),
    signature="i_username text, OUT uname text, OUT phash text -> record",
    trusted=True,
    public=False,
    callable=True,
)
INSTALLED = LookupFacts(schema=True, function=FUNCTION)


def catalogs(contents: dict[str, Contents | Unknown], *roles: str) -> Catalogs:
    return Catalogs(
        server_version=170000,
        roles={name: RoleFacts(name, frozenset()) for name in roles},
        contents=contents,
    )


def install(database: str, problem: str, *, drop_first: bool = False) -> InstallLookup:
    reason = f"{problem}; poolers need it to look up passwords"
    return InstallLookup(reason=reason, database=database, schema="pooler", role="pooler", drop_first=drop_first)


def test_no_pooler_needs_no_function() -> None:
    assert desired_lookup(context()) is None
    assert desired_lookup(context({"enableConnectionPooler": False, "connectionPooler": {}})) is None


@pytest.mark.parametrize(
    "spec", [{"enableConnectionPooler": True}, {"enableReplicaConnectionPooler": True}, {"connectionPooler": {}}]
)
def test_either_pooler_needs_it(spec: dict[str, object]) -> None:
    assert desired_lookup(context(spec)) == DESIRED


def test_schema_and_user_of_the_manifest_and_of_the_options() -> None:
    asked = {"connectionPooler": {"schema": "Lookup_1", "user": "front"}}
    options = {"connection_pooler": {"connection_pooler_schema": "opt", "connection_pooler_user": "door"}}
    assert desired_lookup(context(asked, options)) == DesiredLookup("lookup_1", "front")
    assert desired_lookup(context({"connectionPooler": {}}, options)) == DesiredLookup("opt", "door")
    # A user of the system may not be claimed, here as everywhere (spec api Q18).
    assert desired_lookup(context({"connectionPooler": {"user": "postgres"}})) == DESIRED


@pytest.mark.parametrize("schema", ["a-b", "1a", 'a"; DROP', "x" * 64, "pg_mine", "ä", "a b"])
def test_schema_that_the_query_of_pgbouncer_cannot_name(schema: str) -> None:
    fault = desired_lookup(context({"connectionPooler": {"schema": schema}}))
    assert isinstance(fault, Fault)
    assert (fault.path, fault.value) == ("spec.connectionPooler.schema", schema)


def test_installed_where_it_is_missing_and_left_alone_where_it_is() -> None:
    found = catalogs(
        {"b": Contents(LookupFacts()), "a": Contents(LookupFacts(schema=False)), "c": Contents(INSTALLED)}, "pooler"
    )
    assert list(lookup_changes(DESIRED, found)) == [
        install("a", "the function does not exist"),
        install("b", "the function does not exist"),
    ]


@pytest.mark.parametrize(
    ("found", "problem"),
    [
        (replace(FUNCTION, source="SELECT 1"), "the function differs from this release's definition"),
        (replace(FUNCTION, language="plpgsql"), "the function differs from this release's definition"),
        (replace(FUNCTION, settings=()), "the function differs from this release's definition"),
        (replace(FUNCTION, definer=False), "the function differs from this release's definition"),
        (replace(FUNCTION, public=True), "PUBLIC may call the function"),
        (replace(FUNCTION, callable=False), "the pooler's role may not call the function"),
    ],
)
def test_one_that_differs_is_replaced(found: FunctionFacts, problem: str) -> None:
    contents: dict[str, Contents | Unknown] = {"a": Contents(LookupFacts(True, found))}
    assert list(lookup_changes(DESIRED, catalogs(contents, "pooler"))) == [install("a", problem)]


@pytest.mark.parametrize("found", [replace(FUNCTION, trusted=False), replace(FUNCTION, signature="other -> text")])
def test_one_that_is_not_the_operators_is_dropped_first(found: FunctionFacts) -> None:
    contents: dict[str, Contents | Unknown] = {"a": Contents(LookupFacts(True, found))}
    problem = "the existing function with this name is not the operator's"
    assert list(lookup_changes(DESIRED, catalogs(contents, "pooler"))) == [install("a", problem, drop_first=True)]


def test_schema_that_the_role_may_not_use() -> None:
    contents: dict[str, Contents | Unknown] = {"a": Contents(LookupFacts(False, FUNCTION))}
    problem = "the pooler's role may not call the function"
    assert list(lookup_changes(DESIRED, catalogs(contents, "pooler"))) == [install("a", problem)]


def test_database_that_refuses_connections_holds_back_only_itself() -> None:
    contents: dict[str, Contents | Unknown] = {"a": Unknown("no route"), "b": Contents(LookupFacts())}
    assert list(lookup_changes(DESIRED, catalogs(contents, "pooler"))) == [
        Blocked("the poolers' lookup function in database/a", "no route", read_again=True),
        install("b", "the function does not exist"),
    ]


def test_role_that_does_not_exist_yet() -> None:
    found = catalogs({"a": Contents(LookupFacts())})
    assert list(lookup_changes(DESIRED, found)) == [
        Blocked("the poolers' lookup function", "role pooler does not exist yet", read_again=True)
    ]
    assert list(lookup_changes(DESIRED, found, role_comes=True)) == [install("a", "the function does not exist")]


def test_role_before_function_before_pooler() -> None:
    order = [concern.name for concern in CONCERNS]
    assert order.index("roles") < order.index("databases") < order.index("pooler lookup") < order.index("poolers")


@pytest.mark.parametrize(("was", "is_held"), [("pooler", True), ("a-b", False)])
def test_running_poolers_get_no_schema_that_lacks_the_function(was: str, is_held: bool) -> None:
    spec = {"connectionPooler": {"schema": "a-b", "dockerImage": "pooler:2"}}
    items = plan_poolers(make_cluster([LEADER], spec=spec, was={"connectionPooler": {"schema": was}}))
    assert any(isinstance(item, Blocked) and "connectionPooler.schema" in item.because for item in items) is is_held
