"""Which access rules reach the members, and whether by a reload or by new pods."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.desired.patroni.dynamic_configuration import configuration_patch
from pgherd.facts.trials import TrialResults
from pgherd.forecast.durations import Durations
from pgherd.forecast.forecast import forecast
from pgherd.observe.trials import Answer, Change
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.template import template_of
from pgherd.plan.planner import plan_cluster
from pgherd_instance.config.access_rules import RuleSources
from pgjobs.access_rules import TAG
from tests.pgherd.plan.worlds import (
    CRASHING,
    LEADER,
    NOW,
    REPLICA,
    STARTING,
    One,
    applied,
    checked,
    lines,
    make_cluster,
    observed,
    seeing,
)

RELOADING = [member.but(tags={TAG: {"pam": True}}) for member in (LEADER, REPLICA)]
LOCAL, ANY = "local all all trust", "hostssl all all all md5"
OLD, NEW = [LOCAL, ANY, "# $(HOME) $$"], [LOCAL, "host all eve all reject", ANY, "# $$"]


def changed(members: list[One], old: list[str], new: list[str], **spec: Any) -> Cluster:
    return make_cluster(members, was={"patroni": {"pg_hba": old}}, spec={"patroni": {"pg_hba": new}, **spec})


def after_reload(cluster: Cluster) -> Cluster:
    """The cluster with the StatefulSet that a reload from OLD to NEW has left."""
    stored = {"acid-demo": applied(changed(RELOADING, OLD, NEW).statefulset)}
    return seeing(cluster, children={**cluster.observed.children, "StatefulSet": stored})


def needs_new_pods(cluster: Cluster) -> bool:
    return template_of(cluster.statefulset) != cluster.observed.instances[0].template


def rules_in_pod(cluster: Cluster, own: list[str]) -> list[str]:
    settings = configuration_patch(cluster.context, {}).get("postgresql", {}).get("pgherd", {})
    return RuleSources(own, [], "postgres", "standby", pam=True).written(settings)


@pytest.mark.parametrize(("old", "new"), [(OLD, NEW), ([], NEW), (OLD, [])], ids=["changed", "added", "removed"])
def test_a_change_takes_a_reload(old: list[str], new: list[str]) -> None:
    cluster = changed(RELOADING, old, new, numberOfInstances=3)
    ahead = forecast(cluster.observed, cluster.config, NOW, Durations())
    assert {str(one.step.impact) for one in ahead.steps} == {"none", "reload"}
    assert rules_in_pod(cluster, old) == new


def test_unchanged_rules_cause_no_write() -> None:
    assert lines(plan_cluster(changed(RELOADING, OLD, OLD))) == []


@pytest.mark.parametrize(
    "members", [[LEADER, REPLICA], [RELOADING[0], REPLICA], [CRASHING]], ids=["old", "mixed", "down"]
)
def test_members_that_cannot_reload_get_new_pods(members: list[One]) -> None:
    assert needs_new_pods(changed(members, OLD, NEW))


def test_an_eviction_after_a_reload_changes_no_template() -> None:
    assert not needs_new_pods(after_reload(changed([STARTING, STARTING], OLD, NEW)))


def test_a_new_image_gets_the_rules_in_its_template_while_old_pods_keep_them() -> None:
    cluster = checked(after_reload(changed(RELOADING, OLD, NEW, dockerImage="example.org/spilo:1")))
    assert needs_new_pods(cluster)
    assert rules_in_pod(cluster, OLD) == NEW


def test_a_replacement_does_not_outlive_rules_that_another_operator_has_changed() -> None:
    assert rules_in_pod(changed(RELOADING, OLD, NEW), [LOCAL]) == [LOCAL]


def test_a_refused_change_keeps_the_reloaded_rules() -> None:
    bad = f"{ANY} clientcert=1"
    cluster = seeing(after_reload(changed(RELOADING, OLD, [LOCAL, bad])), trials=TrialResults(rules={bad: "no"}))
    assert rules_in_pod(cluster, OLD) == NEW
    assert list(map(str, cluster.context.verdicts.refused_settings)) == [
        "spec.patroni.pg_hba[1]: is refused by PostgreSQL: no; the cluster keeps its current rules; "
        "correct or remove the line"
    ]


def test_a_malformed_line_is_held_back_without_a_trial() -> None:
    assert lines(plan_cluster(changed([LEADER], OLD, [LOCAL, "host all all 10.0.0.5 md5", ANY]))) == []


@pytest.mark.parametrize(
    ("rules", "problem"),
    [
        (["local all app md5", ANY], "has no line that admits Patroni (role postgres)"),
        (["local all all reject", ANY], "locks out Patroni (role postgres)"),
        (
            ["host replication all 10.9.0.0/16 md5", ANY],
            "has no line that admits the replicas (role standby from 10.1.0.2)",
        ),
        (["host all postgres all reject", ANY], "locks out the operator (role postgres from 10.2.0.1)"),
        (["host all /^post.* all reject", ANY], "locks out the operator (role postgres from 10.2.0.1)"),
        (["host all /^guest all reject", "host all /(a*)*b all reject", ANY], None),
        (["hostssl all all all cert"], "locks out the operator (role postgres from 10.2.0.1)"),
        (
            ["host all +people all pam", "host all postgres,app all md5"],
            "has no line that admits the pooler (role pooler)",
        ),
        (["host all all 10.0.0.0 255.0.0.0 md5", "host all all all reject"], None),
        (["hostnossl replication all all md5", "host all +clients samenet md5"], None),
        (["host all +people all reject", 'host all "all" all reject', ANY], None),
        (["include /rules/all.conf"], None),
    ],
)
def test_rules_that_lock_the_cluster_out_are_held_back(rules: list[str], problem: str | None) -> None:
    results = TrialResults(clients={"standby": ["10.1.0.2"], "postgres": ["10.2.0.1"]})
    cluster = seeing(changed(RELOADING, OLD, rules, enableConnectionPooler=True), trials=results)
    assert [fault.problem for fault in cluster.context.verdicts.refused_settings] == ([problem] if problem else [])


def test_a_lockout_that_the_cluster_already_has_holds_nothing_back() -> None:
    closed = "host all postgres all reject"
    assert changed(RELOADING, [closed, *OLD], [closed, *NEW]).context.verdicts.refused_settings == ()


def test_without_pam_no_login_falls_through_to_a_later_line() -> None:
    sources = RuleSources(["host all +people all pam pamservice=x", "host pam pam all trust"], [], "a", "b", pam=False)
    assert sources.written({}) == ["host all +people all reject", "host pam pam all trust"]


@pytest.mark.parametrize(
    ("member", "holds"),
    [(LEADER.but(version="17"), True), (LEADER.but(answers=False), True), (LEADER.but(version="18"), False)],
    ids=["same", "unknown", "upgraded"],
)
def test_an_answer_holds_until_the_pod_runs_another_version(member: One, holds: bool) -> None:
    (leader,) = observed([member]).instances
    change = Change({"log_connections": "receipt"}, NEW)
    assert Answer(leader.uid, "17", change, TrialResults()).holds_for(leader, change) is holds
