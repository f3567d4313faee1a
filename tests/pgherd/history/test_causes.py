from __future__ import annotations

import json
from datetime import UTC, datetime, timedelta
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from pgherd.columns import UNPROCESSED
from pgherd.facts.key import Key
from pgherd.facts.objects.metadata import Metadata
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.history.causes import NOT_SHOWN, News, causes_of, deferring, handled, last_writer, settings_of
from pgherd.history.ledger import Cause, Entry, Ledger, Origin
from pgherd.history.recording import Times, begin, rest
from pgherd.history.sentences import reasons
from pgherd.plan.plan import Plan
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.plan.worlds import LEADER, REPLICA, plan
from tests.support.kube.operation_objects import operation

NOTHING = Plan(Key("default", "demo"))
AT = datetime(2026, 12, 17, 12, tzinfo=UTC)
ENTRY = Entry(number=1, began=AT, ended=AT)


def resource(generation: int, **spec: Any) -> PostgresqlResource:
    return PostgresqlResource(
        metadata=Metadata(name="demo", generation=generation), spec=msgspec.Raw(json.dumps(spec).encode())
    )


def told(before: PostgresqlResource, after: PostgresqlResource) -> list[str]:
    causes = causes_of(handled(Ledger(), before, {}), after, NOTHING, News(writer=("kubectl-edit", AT)))
    return list(reasons(Entry(number=1, began=AT, causes=causes)))


def test_each_field_is_listed_with_both_values_and_its_manager() -> None:
    before = resource(1, numberOfInstances=2, users={"app": []})
    after = resource(2, numberOfInstances=3, users={"app": [], "b": ["login"]})
    assert told(before, after) == [
        "the manifest was changed by kubectl-edit:",
        "  spec.numberOfInstances: 2 → 3",
        '  spec.users.b: + ["login"]',
    ]


def test_values_that_may_be_secrets_are_neither_stored_nor_shown() -> None:
    before = resource(1, env=[{"name": "TOKEN", "value": "hush"}], clone={"s3_secret_access_key": "hush"})
    after = resource(2, env=[{"name": "TOKEN", "value": "hush2"}], clone={"s3_secret_access_key": "hush2"})
    assert b"hush" not in msgspec.json.encode(handled(Ledger(), before, {}))
    assert told(before, after) == [f"{NOT_SHOWN} by kubectl-edit"]
    assert "hush" not in str(told(before, resource(3, env=[{"name": "TOKEN2", "value": "hush"}])))


def test_only_a_new_cluster_is_recorded_as_created() -> None:
    new, running = resource(1), msgspec.structs.replace(resource(1), status=msgspec.Raw(b'"Running"'))
    assert [cause.origin for cause in causes_of(Ledger(), new, NOTHING, News())] == [Origin.CREATION]
    defaulted = msgspec.structs.replace(new, status=msgspec.Raw(msgspec.json.encode(UNPROCESSED)))
    assert causes_of(Ledger(), defaulted, NOTHING, News()) == causes_of(Ledger(), new, NOTHING, News())
    assert causes_of(Ledger(), running, NOTHING, News()) == ()


def test_the_last_writer_has_written_the_spec() -> None:
    fields = [
        {"manager": "kubectl-edit", "time": "2026-12-17T12:00:00Z", "fieldsV1": {"f:spec": {}}},
        {"manager": "argocd", "time": "2026-12-17T11:00:00Z", "fieldsV1": {"f:metadata": {}, "f:spec": {}}},
        {"manager": "pgherd", "time": "2026-12-17T13:00:00Z", "fieldsV1": {"f:status": {}}, "subresource": "status"},
        {"manager": "kubectl-annotate", "time": "2026-12-17T14:00:00Z", "fieldsV1": {"f:metadata": {}}},
    ]
    assert last_writer(fields) == ("kubectl-edit", AT)
    assert last_writer([]) == ("", None)


@pytest.mark.parametrize("origin", [Origin.CREATION, Origin.MANIFEST])
def test_a_removal_is_not_blamed_on_an_earlier_writer(origin):
    entries = (replace(ENTRY, causes=(Cause(origin, at=AT),)),)
    ledger = replace(handled(Ledger(), resource(1, hibernated=True), {}), entries=entries)
    [removal] = causes_of(ledger, resource(2), NOTHING, News(writer=("argocd", AT)))
    assert (removal.by, removal.at) == ("", None)
    [applied] = causes_of(ledger, resource(2), NOTHING, News(writer=("argocd", AT + timedelta(seconds=1))))
    assert applied.by == "argocd"


def test_the_operators_settings_are_a_cause_in_the_first_pass_with_them() -> None:
    def settings(version: str, **options: Any) -> dict[str, Any]:
        return settings_of(configuration(**options), version)

    before = settings("0.1.0", docker_image="postgres:1", pod_service_account_name="pods")
    after = settings("0.2.0", docker_image="postgres:2")
    ledger = handled(Ledger(), resource(1), before)
    [cause] = causes_of(replace(ledger, number=2, entries=(ENTRY,)), resource(1), NOTHING, News(after, first=True))
    assert [str(change) for change in cause.changes] == [
        'pgherd: "0.1.0" → "0.2.0"',
        'docker_image: "postgres:1" → "postgres:2"',
        'kubernetes: - {"pod_service_account_name": "pods"}',
    ]
    assert causes_of(replace(ledger, entries=(ENTRY,)), resource(1), NOTHING, News(after)) == ()


@pytest.mark.parametrize("has_first_steps", [False, True])
def test_settings_whose_steps_had_to_wait_are_the_cause_of_those_steps(has_first_steps: bool) -> None:
    cluster, old, new, times = resource(1), {"docker_image": "one"}, {"docker_image": "two"}, Times(AT, AT)
    ledger = handled(Ledger(number=2, entries=(ENTRY,)), cluster, old)
    if has_first_steps:
        first = causes_of(ledger, cluster, NOTHING, News(new, first=True))
        ledger = begin(handled(ledger, cluster, new), NOTHING, first, times)
    for is_first in (True, False, True):  # the last pass is that of a new operator process
        ledger = rest(deferring(ledger, News(new, is_first, waits=True)), ["the new pod template"], times)
    assert causes_of(ledger, cluster, NOTHING, News(new, waits=True)) == (), "an unrelated repair meanwhile"
    (cause,) = causes_of(ledger, cluster, NOTHING, News(new))
    assert [str(change) for change in cause.changes] == ['docker_image: "one" → "two"']
    assert causes_of(deferring(ledger, News(new)), cluster, NOTHING, News(new)) == ()


def test_a_reinitialized_replica_is_attributed_to_its_operation_and_not_to_the_previous_change() -> None:
    """Only a ``Rebuild`` operation plans this step, so it is not a late effect like a pending restart."""
    cluster = resource(1)
    change = replace(ENTRY, causes=(Cause(Origin.MANIFEST),), forecast=())
    ledger = handled(Ledger(number=2, entries=(change,)), cluster, {})
    diverged = [LEADER, REPLICA.but(tags={"waits_for_copy": "its timeline has diverged"})]
    assert not plan(diverged).effects
    request = operation("Rebuild", member="acid-demo-1")
    rebuild = plan(diverged, extra=[request])
    before, entry = begin(ledger, rebuild, causes_of(ledger, cluster, rebuild, News()), Times(AT, AT)).entries
    assert before == change
    assert entry.causes == (Cause(Origin.OPERATION, note=request["metadata"]["name"]),)
    assert [step.kind for step in entry.steps] == ["RebuildMember"]
