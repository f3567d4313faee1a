"""Entries are titled with the user's intent, also those that an operator of an earlier version has written."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import msgspec
import pytest
from msgspec.structs import replace

from pgherd.facts.key import Key
from pgherd.facts.objects.differences import Difference
from pgherd.facts.objects.metadata import Metadata
from pgherd.facts.objects.operations import OperationStatus
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.history.causes import News, causes_of, handled
from pgherd.history.earlier_entries import with_intent
from pgherd.history.ledger import Cause, Entry, Ledger, Origin, RecordedStep
from pgherd.history.recording import Times, begin
from pgherd.history.requests import note_results
from pgherd.history.sentences import impact, outcome, reason, state, title
from pgherd.plan.plan import Plan
from pgherd.plan.planner import plan_cluster
from tests.pgherd.plan.upgrades import begun
from tests.pgherd.plan.worlds import LEADER, REPLICA, make_cluster
from tests.support.kube.operation_objects import operation

AT = datetime(2026, 12, 17, 12, tzinfo=UTC)


def resource(generation, spec):
    return PostgresqlResource(
        metadata=Metadata(name="demo", generation=generation), spec=msgspec.Raw(msgspec.json.encode(spec))
    )


def edited(before, after):
    ledger = Ledger() if before is None else handled(Ledger(), resource(1, before), {})
    return Entry(1, AT, causes_of(ledger, resource(2, after), Plan(Key("default", "demo")), News()), ended=AT)


def parameters(**values):
    return {"postgresql": {"parameters": values}}


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        (None, {}, "created the cluster"),
        (None, {"clone": {"cluster": "shop"}}, "cloned from shop"),
        (
            None,
            {"clone": {"cluster": "a", "timestamp": "2026-03-02T13:00:00.5+01:00"}},
            "cloned from a as of 2026-03-02T12:00:00Z",
        ),
        (None, {"standby": {"standby_host": "a"}}, "created the standby cluster"),
        ({}, {"users": {"app": [], "analyst": None}}, "added the users app and analyst"),
        (
            {"users": {"a.b": [], "c": []}},
            {"users": {"c": ["login"]}},
            "removed the user a.b from the manifest; changed the user c",
        ),
        ({}, {"databases": {"a": "x"}, "preparedDatabases": {"b": {}}}, "added the databases a and b"),
        (
            {"preparedDatabases": {"shop": {}}},
            {"preparedDatabases": {"shop": {"extensions": {"vector": "public"}}}},
            "added the extension vector",
        ),
        (parameters(jit="on"), parameters(work_mem="8MB"), "reset jit; set work_mem to 8MB"),
        ({"numberOfInstances": 1}, {"numberOfInstances": 3}, "scaled to 3 members"),
        ({"hibernated": True}, {}, "woke the cluster"),
        ({}, {"resources": {"limits": {"cpu": "2"}}}, "set resources.limits.cpu to 2"),
        (
            {"env": [{"name": "A"}]},
            {"env": [{"name": "A"}, {"name": "KEY", "value": "hush"}]},
            "added the variable KEY",
        ),
        (parameters(my_token="hush"), parameters(my_token="quiet"), "changed my_token"),
        (parameters(**{"app.jwt": "hush"}), parameters(**{"app.jwt": "quiet"}), "changed app.jwt"),
        ({}, {"patroni": {"pg_hba": ["host all all all ldap ldapbindpasswd=hush"]}}, "changed patroni.pg_hba"),
        ({}, parameters(a="1", b="2", c="", d="4"), 'set a to 1; set b to 2; set c to ""; 1 more change'),
    ],
)
def test_a_manifest_is_titled_with_its_intent(before, after, expected):
    entry = edited(before, after)
    assert title(entry) == expected
    released = replace(entry, causes=tuple(replace(cause, edits=()) for cause in entry.causes))
    assert title(*with_intent([released], after)) == expected


def test_the_history_has_no_secret_of_a_role_or_an_access_rule():
    def spec(word):
        rules = [f'host all all all ldap ldapbindpasswd="a {word}"']
        return {"userOptions": {"app": {"settings": {"app.jwt": word}}}, "patroni": {"pg_hba": rules}}

    for before in ({}, spec("hush-before")):
        assert b"hush" not in msgspec.json.encode(edited(before, spec("hush-after")))


def test_many_users_are_counted():
    entry = edited({}, {"users": {f"u{number}": [] for number in range(1000)}})
    assert title(entry) == "added the users u0, u1, u2, u3, u4 and 995 more"


def requested(request, leader=LEADER):
    """Return the entry of an operation while it runs, after its success, and after its failure."""
    cluster = make_cluster([leader, REPLICA], extra=[request])
    plan, (running,) = plan_cluster(cluster), cluster.observed.operations
    ledger = Ledger(2, (Entry(1, AT, ended=AT),))
    ledger = begin(ledger, plan, causes_of(ledger, resource(1, {}), plan, News(operations=[running])), Times(AT, AT))
    states = (replace(running, status=OperationStatus(phase=phase)) for phase in ("Running", "Succeeded", "Failed"))
    return [note_results(ledger, [one]).entries[-1] for one in states]


def test_an_operation_is_in_the_past_tense_only_after_its_success():
    assert [(title(entry), state(entry)) for entry in requested(operation("Reload"))] == [
        ("asked to reload the configuration", "in progress"),
        ("reloaded the configuration", ""),
        ("failed to reload the configuration", ""),
    ]


@pytest.mark.parametrize(
    ("result", "expected"),
    [({"waited": 0.61}, "clients waited 0.61 s"), ({"waited": 0}, "no client impact"), ({}, "waits not measured")],
)
def test_a_migration_has_its_tool_its_author_and_the_wait_of_its_clients(result, expected):
    report = {"id": "wish/uid-of-wish", "goal": "switch", "phase": "done", "at": "2026-03-02T11:59:55Z"}
    leader = LEADER.but(annotations={"pgherd.io/migrate": msgspec.json.encode(report | {"result": result}).decode()})
    request = operation("Migrate", status=begun("guard"), database="shop", tool="alembic", author="deployer")
    _, entry, _ = requested(request, leader)
    assert (title(entry), reason(entry)) == ("migrated shop with alembic", "requested by deployer")
    assert impact(entry) == expected


def test_a_released_migration_is_not_called_harmless():
    step = RecordedStep("end the migration of shop: migrated in 2 attempts", "", "EndMigration", AT)
    (entry,) = with_intent([Entry(2, AT, (Cause(Origin.OPERATION, note="x"),), (step,), forecast=())], {})
    assert title(entry) == "migrated shop"
    assert list(outcome(entry)) == ["result: migrated in 2 attempts", "waits not measured"]


def test_a_released_clone_without_a_cause_is_no_failover():
    steps = tuple(RecordedStep(f"create {kind}/demo", "", "Apply", AT) for kind in ("Secret", "StatefulSet", "role"))
    promotion = Cause(Origin.FAILOVER, (Difference("leader", "demo-0", "demo-0"),), at=AT - timedelta(seconds=2))
    (entry,) = with_intent([Entry(1, AT, (promotion,), steps)], {"clone": {"cluster": "shop"}})
    assert (title(entry), entry.noticed) == ("cloned from shop", False)
    (repair,) = with_intent([Entry(1, AT, (), steps[1:])], {})
    assert title(repair) == "create StatefulSet/demo"
