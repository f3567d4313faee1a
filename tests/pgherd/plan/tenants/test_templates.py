"""Expected plans for templates and branches: the usual course, each fault, and bad input."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import msgspec
import pytest

from pgherd.desired.advice.advice import advice
from pgherd.desired.tenants.admission import admit
from pgherd.desired.tenants.branches import Circumstances
from pgherd.desired.tenants.offer import Offer, offer_of
from pgherd.facts.databases.branches import Branch, SourceDatabase, SpareRecord, TemplateRecord, stock_in
from pgherd.facts.databases.ownership import OwnedDatabase, OwnedRole, Ownership, TenantRecord, record_in
from pgherd.facts.databases.template_facts import SourceFacts, Storage, TemplateFacts
from pgherd.facts.key import Key
from pgherd.facts.objects.templates import ListedTemplate
from pgherd.facts.objects.tenants import Answer, DatabaseRequest
from pgherd.plan.tenants.steps import AbandonRefresh
from pgherd.plan.tenants.templates import INTERRUPTED, NEW_PRIMARY, after_failure, plan_template
from pgherd.plan.tenants.warnings import tenant_warnings
from pgherd.server.cluster_metrics import cluster_families
from pgherd.server.cluster_readings import Reading
from pgjobs import Phase, Report
from pgjobs.values import format_time
from tests.pgherd.plan.demo_context import context
from tests.pgherd.plan.worlds import LEADER, REPLICA, lines, make_cluster, plan
from tests.support.kube.tenant_objects import database_request

NOW, GIB = datetime(2026, 3, 2, 12, tzinfo=UTC), 2**30
SHOP = SourceDatabase("shop", "acid-shop", "shop")
ENTRY = {"source": {"namespace": "shop", "name": "acid-shop", "database": "shop"}}
READY = TemplateRecord(template="shop", source=SHOP, began=NOW - timedelta(hours=8), rules="r1", size=2 * GIB)
OLD, RUNNING = replace(READY, began=NOW - timedelta(days=1)), replace(READY, began=NOW, size=0)
SPARE = SpareRecord(template="shop", copy_of="t1", is_ready=True)
STOCKED: Mapping[str, Any] = {"t1": READY, "s1": SPARE}
REFRESHING: Mapping[str, Any] = {"t1": OLD, "s1": SPARE, "t2": RUNNING}
SOURCE, MISSING, WITHDRAWN = SourceFacts(rules="r1"), SourceFacts(absence="it is away"), SourceFacts(is_withdrawn=True)
FULL = Storage(size=100 * GIB, full_because="the file system cannot share blocks")
NEW = ListedTemplate(name="shop")
BEGIN, COPY = "begin a refresh from shop/acid-shop/shop", "copy t1"


def offer(request: str = "", consent: Any = None, **entry: Any) -> Offer:
    spec = {"tenants": {"namespaces": ["*"], **(consent or {})}, "templates": {"shop": ENTRY | entry}}
    return replace(offer_of(context(spec)), refresh_request=request)


def server(stock: Mapping[str, Any], lost: str = "") -> Ownership:
    roles = {
        name: OwnedRole(one) if isinstance(one, TenantRecord) else OwnedRole(stock=one) for name, one in stock.items()
    }
    return Ownership(18, roles, {name: OwnedDatabase(name) for name in stock if name != lost})


def planned(stock: Mapping[str, Any], source: SourceFacts = SOURCE, **given: Any) -> tuple[Any, ListedTemplate]:
    asked, last = given.pop("offer", None) or offer(), given.pop("last", NEW)
    ownership, sources = server(stock, given.pop("lost", "")), {one.source: source for one in asked.templates.values()}
    facts = TemplateFacts(ownership=ownership, sources=sources, **{"storage": FULL, "now": NOW} | given)
    return plan_template(asked, facts, last)


def step(stock: Mapping[str, Any], source: SourceFacts = SOURCE, **given: Any) -> str:
    first, _ = planned(stock, source, **given)
    return first.describe() if first else ""


def reporting(phase: Phase, job: str = "t2", silent: int = 0, message: str = "") -> SourceFacts:
    report = Report(id=job, phase=phase, message=message, at=format_time(NOW - timedelta(seconds=silent)))
    return replace(SOURCE, reports=(report,))


def test_a_refresh_from_its_beginning_to_the_next_spare() -> None:
    done = replace(RUNNING, size=GIB)
    assert step({"t1": OLD, "s1": SPARE}) == BEGIN
    assert step(REFRESHING, reporting(Phase.COPY)) == ""
    assert step(REFRESHING, reporting(Phase.DONE), filled={"t2"}) == "finish the refresh in t2"
    assert step({**REFRESHING, "t2": done}) == "drop s1, because it is outdated"
    assert step({"t1": OLD, "t2": done}) == "drop t1, because it is outdated"
    assert step({"t2": done}) == "copy t2"
    assert step({"t2": done, "s2": replace(SPARE, copy_of="t2")}) == ""


def test_only_the_schedule_new_rules_and_a_new_request_start_a_refresh() -> None:
    assert step(STOCKED) == step(STOCKED, now=NOW.replace(day=3, hour=2, minute=59)) == ""
    assert step(STOCKED, now=NOW.replace(day=3, hour=3)) == step(STOCKED, offer=offer(schedule="0 9 * * 1-5")) == BEGIN
    assert step({}) == step(STOCKED, SourceFacts(rules="r2")) == step(STOCKED, offer=offer("again")) == BEGIN
    served = {**STOCKED, "t1": replace(READY, request="again")}
    assert step(served, offer=offer("again")) == step(served) == ""


@pytest.mark.parametrize(
    ("source", "problem"),
    [
        (reporting(Phase.FAILED, message="column nickname has no rule"), "column nickname has no rule"),
        (reporting(Phase.COPY, silent=46), INTERRUPTED),
        (reporting(Phase.DONE), INTERRUPTED),  # the receiver has failed over, and lacks the end
        (reporting(Phase.COPY, job="another"), INTERRUPTED),
        (SOURCE, INTERRUPTED),  # the pod was replaced, or the operator stopped before the job
        (MISSING, INTERRUPTED),
    ],
)
def test_a_refresh_that_has_ended_without_success_is_dropped(source: SourceFacts, problem: str) -> None:
    first, entry = planned(REFRESHING, source)
    assert (first, entry.refreshed, entry.spares) == (AbandonRefresh("t2", RUNNING, problem), format_time(OLD.began), 1)


def test_a_success_counts_although_another_refresh_has_replaced_its_report() -> None:
    assert step(REFRESHING, reporting(Phase.COPY, job="another"), filled={"t2"}) == "finish the refresh in t2"


def test_rows_that_were_masked_with_previous_rules_never_become_a_template() -> None:
    assert planned(REFRESHING, SourceFacts(rules="r2"), filled={"t2"})[0] == AbandonRefresh("t2", RUNNING)


def test_retries_double_from_a_minute_to_six_hours_and_a_fix_is_tried_at_once() -> None:
    stock, now, minutes = {"t1": OLD, "s1": SPARE}, NOW, []
    entry = planned(stock)[1]
    for _ in range(11):
        entry = after_failure(entry, "the cause", now)
        retry = datetime.fromisoformat(entry.retry_at)
        assert planned(stock, last=entry, now=retry - timedelta(seconds=1)) == (None, entry)
        assert step(stock, last=entry, now=retry) == BEGIN
        minutes.append((retry - now) // timedelta(minutes=1))
        now = retry
    assert minutes == [1, 2, 4, 8, 16, 32, 64, 128, 256, 360, 360]
    assert step({"t1": OLD}, last=entry) == COPY
    assert planned(stock, MISSING, last=entry)[1].failures == 11
    for fix in (
        {"source": SourceFacts(rules="r2")},
        {"offer": offer("now")},
        {"offer": offer("", {"extensions": ["x"]})},
    ):
        first, fixed = planned(stock, last=entry, **fix)
        assert (first.describe(), fixed.problem, fixed.failures) == (BEGIN, "", 0)


def test_a_refresh_that_a_switchover_interrupts_is_repeated_at_once_but_only_once() -> None:
    stock = {"t1": OLD, "s1": SPARE}
    begun = planned(stock, primary="pod-0")[0].record
    assert step({**stock, "t2": begun}, reporting(Phase.COPY), primary="pod-0") == ""
    assert step({**stock, "t2": begun}, primary="pod-1", filled={"t2"}) == "finish the refresh in t2"
    first, entry = planned({**stock, "t2": begun}, reporting(Phase.FAILED, message="refused"), primary="pod-1")
    assert first == AbandonRefresh("t2", begun, NEW_PRIMARY)
    again, entry = planned(stock, last=after_failure(entry, NEW_PRIMARY, NOW))
    assert (again.describe(), entry.problem) == (BEGIN, "")
    third, entry = planned(stock, last=after_failure(entry, NEW_PRIMARY, NOW))
    assert (third, entry.problem) == (None, NEW_PRIMARY)


def test_a_refusal_promises_no_next_attempt() -> None:
    failed = after_failure(planned({})[1], "the cause", NOW)
    refused = planned({}, WITHDRAWN, last=failed)[1]
    assert (refused.retry_at, step({}, last=refused)) == ("", BEGIN)


def test_a_source_runs_one_refresh_at_a_time() -> None:
    first, entry = planned({}, reporting(Phase.COPY, job="another"))
    assert (first, entry.waits_for, entry.problem) == (None, "cluster shop/acid-shop runs another refresh", "")
    assert step({}, reporting(Phase.COPY, job="another", silent=46)) == BEGIN


def test_a_missing_source_drops_nothing_and_is_a_problem_once_a_refresh_is_overdue() -> None:
    due = NOW.replace(day=3, hour=3)
    results = [planned(STOCKED, MISSING, now=now) for now in (NOW, due, due + timedelta(minutes=61))]
    assert [(first, one.waits_for, one.problem) for first, one in results] == [
        (None, "", ""),
        (None, "it is away", ""),
        (None, "it is away", "it is away"),
    ]


def test_a_receiver_that_is_not_listed_gets_nothing_and_keeps_nothing() -> None:
    reason = "because its source no longer lists this cluster"
    assert step(STOCKED, WITHDRAWN) == f"drop s1, {reason}"
    assert step({"t1": READY}, WITHDRAWN) == f"drop t1, {reason}"
    assert planned({"t2": RUNNING}, WITHDRAWN, filled={"t2"})[0] == AbandonRefresh("t2", RUNNING)
    first, entry = planned({}, WITHDRAWN)
    assert first is None
    assert entry.problem.endswith("must add it to spec.masking.shop.receivers")


def test_a_removed_or_redirected_entry_loses_its_template() -> None:
    assert step({"t1": READY}, offer=replace(offer(), templates={})) == "drop t1, because spec.templates lacks it"
    elsewhere = offer(source={"name": "acid-other", "database": "shop"})
    assert step({"t1": READY}, offer=elsewhere) == "drop t1, because it is outdated"


def test_what_an_interruption_has_left_is_dropped() -> None:
    unfinished = {"t1": READY, "s1": replace(SPARE, is_ready=False)}
    assert step(unfinished) == step(STOCKED, lost="s1") == "drop s1, because it is incomplete"
    assert step({"t1": READY}, lost="t1") == "drop t1, because it is outdated"


def test_waiting_objects_raise_the_number_of_spares() -> None:
    assert [step(STOCKED, demand={"shop": count}) for count in (1, 2)] == ["", COPY]
    assert step(STOCKED, offer=offer(spares=0)) == "drop s1, because it is not needed"


@pytest.mark.parametrize(
    ("storage", "branches", "fits"),
    [
        (replace(FULL, used=78 * GIB), 0, True),
        (replace(FULL, used=79 * GIB), 0, False),
        (FULL, 39, False),  # the volume's figure lags
        (Storage(size=100 * GIB, used=79 * GIB), 500, True),
        (Storage(size=100 * GIB, used=81 * GIB), 0, False),
        (Storage(size=100 * GIB, has_replicas=True), 38, True),
        (Storage(size=100 * GIB, has_replicas=True), 39, False),
    ],
)
def test_no_copy_fills_the_volume_beyond_80_percent(storage: Storage, branches: int, fits: bool) -> None:
    branch = Branch(origin="shop", uid="", expires=NOW, size=READY.size)
    stock = {str(number): TenantRecord(Key("ci", str(number)), "", "", branch) for number in range(branches)}
    first, entry = planned({"t1": READY, **stock}, storage=storage)
    assert (first is not None, not entry.copy_problem, entry.branches) == (fits, fits, branches)


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({"templates": {"empty": ENTRY}}, "spec.templates.empty: has the name that stands for an empty branch"),
        ({"templates": {"My_shop": ENTRY}}, "has a name that no object can give in from"),
        ({"templates": {"shop": ENTRY}, "postgresql": {"version": "14"}}, "needs PostgreSQL 15"),
        ({"templates": {"shop": {"source": {"name": "acid-demo", "database": "foo"}}}}, "source: is this cluster"),
        *(
            ({"templates": {"shop": ENTRY | {"schedule": schedule}}}, "is not a cron schedule")
            for schedule in ("", "daily", "61 * * * *", "0 0 30 2 *", "* * * * * *")
        ),
        ({"removal": {"databases": "drop", "destroyDataOf": ["ci_*"]}}, "from: empty is dropped with its object"),
    ],
)
def test_a_bad_manifest_is_refused(spec: Any, message: str) -> None:
    [refusal] = [one for one in advice(context(spec)) if one.skips]
    assert message in refusal.message


def test_a_refused_entry_keeps_its_template_and_gets_no_refresh() -> None:
    assert [step(stock, offer=offer(schedule="daily")) for stock in ({}, {"t1": OLD})] == ["", COPY]


def test_templates_hold_an_upgrade_back() -> None:
    was = {"postgresql": {"version": "17"}, "templates": {"shop": ENTRY}}
    [held] = lines(plan([LEADER], spec=was | {"postgresql": {"version": "18"}}, was=was))
    assert held.startswith("PostgreSQL 17 → 18 is held back: an upgrade cannot carry closed databases. To fix: remove")


def test_the_cluster_warns_of_what_the_rounds_have_found() -> None:
    cluster = make_cluster([LEADER, REPLICA], spec={"templates": {"shop": ENTRY}})
    entry = ListedTemplate(name="shop", thin=True, problem="no rule", copy_problem="no room", orphans=("/base/9",))
    assert cluster.observed.resource is not None
    status = msgspec.Raw(msgspec.json.encode({"templates": [entry]}))
    observed = replace(cluster.observed, resource=msgspec.structs.replace(cluster.observed.resource, status=status))
    warnings = {one.reason: one.message for one in tenant_warnings(observed, cluster.context)}
    assert list(warnings) == ["TemplateStale", "TemplateNotCopied", "OrphanedDirectory", "ReplicasCopyInFull"]
    assert warnings["TemplateStale"] == "spec.templates.shop: is not refreshed: no rule"


def test_the_metric_has_the_age_of_each_ready_template() -> None:
    status = {"templates": [{"name": "new"}, {"name": "shop", "refreshed": format_time(NOW)}]}
    reading = Reading(key=Key("a", "b"), generation=1, status=status, members=1, ready=1, desired=1)
    earliest = (datetime.now(UTC) - NOW).total_seconds()
    [family] = (one for one in cluster_families([reading]) if one.name == "pgherd_cluster_template_age_seconds")
    [sample] = family.samples
    assert sample.labels["template"] == "shop"
    assert earliest - 1 <= sample.value <= (datetime.now(UTC) - NOW).total_seconds() + 1


def answers(stock: Mapping[str, Any], *specs: Any, consent: Any = None) -> list[str]:
    manifests = (database_request(f"ci/pr{index}", "default/acid-demo", **spec) for index, spec in enumerate(specs))
    requests = [msgspec.convert(one, DatabaseRequest) for one in manifests]
    decisions = admit(requests, offer("", consent), server(stock), (), Circumstances(NOW)).values()
    return [": ".join(one) if isinstance(one, Answer) else f"takes {one.spare}" for one in decisions]


@pytest.mark.parametrize(
    ("spec", "consent", "answer"),
    [
        ({"ttl": "1h"}, {}, "Invalid: in this object, spec.ttl: applies only to a branch"),
        ({"from": "empty", "ttl": "0s"}, {}, "Invalid: in this object, spec.ttl: is not positive"),
        ({"from": "empty", "ttl": "2d"}, {}, "Invalid: in this object, spec.ttl: is not a duration"),
        ({"from": "shop", "icuLocale": "de"}, {}, "Invalid: in this object, spec.icuLocale: cannot differ"),
        ({"from": "shop"}, {"assign": {"new": "ci/pr0"}}, "Invalid: an assigned database cannot be a branch"),
        ({"from": "empty"}, {"assign": {"t1": "ci/pr0"}}, "Invalid: an assigned database cannot be a branch"),
        ({"from": "shpo"}, {}, "Invalid: spec.from names the unknown template shpo. To fix: did you mean shop?"),
        ({"from": "shop"}, {"maxPerNamespace": 0}, "LimitReached"),
        ({"from": "shop"}, {}, "WaitingForCluster: template shop awaits its first refresh"),
        ({"from": "empty", "icuLocale": "de"}, {}, "takes None"),
    ],
)
def test_the_answer_to_an_object(spec: Any, consent: Any, answer: str) -> None:
    stock = {"t2": RUNNING} if answer.startswith("Waiting") else STOCKED
    assert answers(stock, spec, consent=consent)[0].startswith(answer)


def test_no_spare_serves_two_objects_and_only_complete_present_ones_serve() -> None:
    stock = {
        **STOCKED,
        "s2": SPARE,
        "s3": replace(SPARE, is_ready=False),
        "s4": replace(SPARE, copy_of="t0"),
        "t0": OLD,
    }
    assert answers(stock, *[{"from": "shop"}] * 3) == ["takes s1", "takes s2", "takes "]


def test_a_branch_cannot_be_handed_over() -> None:
    record = TenantRecord(Key("ci", "old"), "ci_old", "ci_old", Branch(origin="shop", uid="1", expires=NOW))
    [answer] = answers({"ci_old": record}, {}, consent={"assign": {"ci_old": "ci/pr0"}})
    assert answer.startswith("NameTaken: database ci_old cannot be handed over")


def test_the_stored_records_stay_readable() -> None:
    source = '"source":{"namespace":"shop","name":"acid-shop","database":"shop"}'
    branch = f'{{"origin":"shop","uid":"1","expires":"2026-03-02T12:00:00Z","definition":"2",{source},"size":3}}'
    comment = f"pgherd: PostgresDatabase ci/pr owns branch ci_pr {branch}"
    record = record_in("ci_pr", comment)
    assert record is not None
    assert record.branch == Branch(origin="shop", uid="1", expires=NOW, definition="2", source=SHOP, size=3)
    assert record.comment == comment
    template = f'pgherd: template {{"template":"shop",{source},"began":"2026-03-02T12:00:00Z","rules":"r1"}}'
    spare = 'pgherd: spare {"template":"shop","copy_of":"t1","is_ready":true}'
    assert (stock_in("pgherd_template_1", template), stock_in("pgherd_spare_1", spare)) == (RUNNING, SPARE)
    assert stock_in("shop", template) is stock_in("pgherd_spare_1", "pgherd: spare {}") is None
