"""The option ``irsa_role_arn`` for an account that exists. ``kube/test_takeover.py`` checks the writes."""

from __future__ import annotations

from dataclasses import replace

from pgherd.facts.account_role import IRSA_ANNOTATION, AccountRole
from pgherd.forecast.forecast import until_settled
from pgherd.forecast.world import World
from pgherd.plan.children.service_account import account_role_warnings
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.plan.worlds import LEADER, REPLICA, make_cluster, pod

OLD = AccountRole("old", is_managed=True, uid="account", resource_version="1")


def test_a_new_role_restarts_nothing() -> None:
    cluster = make_cluster([LEADER], options={"irsa_role_arn": "new"})
    world = World(replace(cluster.observed, account_role=OLD), cluster.postgresql, cluster.config, cluster.now)
    steps = [item.step.describe() for item in until_settled(world).steps]
    assert steps == [f"set the annotation {IRSA_ANNOTATION} on ServiceAccount/postgres-pod"]


def test_a_role_from_the_definition_stays() -> None:
    definition = f"kind: ServiceAccount\nmetadata:\n  annotations:\n    {IRSA_ANNOTATION}: old"
    assert not OLD.is_outdated(configuration(pod_service_account_definition=definition))


def test_pods_without_the_role_are_named() -> None:
    injected = pod(1, REPLICA, "", {"postgres": "postgres:1"})
    injected["spec"]["containers"][0]["env"].append({"name": "AWS_ROLE_ARN", "value": "old"})
    cluster = make_cluster([LEADER, REPLICA], options={"irsa_role_arn": "old"}, extra=[injected])
    (warning,) = account_role_warnings(replace(cluster.observed, account_role=OLD), cluster.context)
    assert "kubectl -n pg-demo annotate pod acid-demo-0 zalando-postgres-operator-rolling" in str(warning)
