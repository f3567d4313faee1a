"""Poolers, the backup job and event streams are created when enabled, updated, and removed when disabled."""

from __future__ import annotations

import base64
from dataclasses import replace
from typing import Any

import pytest

from pgherd.desired.streams.replication import PUBLISHED
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.databases.contents import Contents, PublicationFacts
from pgherd.facts.unknown import Unknown
from pgherd.plan.apply import CHANGED, MISSING
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import Apply, Delete
from tests.pgherd.plan.worlds import LEADER, REPLICA, effects, lines, make_cluster, plan

BOTH = {"enableConnectionPooler": True, "enableReplicaConnectionPooler": True}
MASTER = [
    "Secret/acid-demo-pooler-u",
    "PodDisruptionBudget/acid-demo-pooler",
    "Deployment/acid-demo-pooler",
    "Service/acid-demo-pooler",
]
REPLICAS = [
    "Secret/acid-demo-pooler-repl-u",
    "PodDisruptionBudget/acid-demo-pooler-repl",
    "Deployment/acid-demo-pooler-repl",
    "Service/acid-demo-pooler-repl",
]
POOLER_ROLE = "Secret/pooler.acid-demo.credentials.postgresql.acid.zalan.do"
GONE = "the manifest no longer needs it"


def test_poolers_are_created_after_their_credentials() -> None:
    made = plan([LEADER, REPLICA], spec=BOTH, was={})
    assert effects(made, "pooler secret", "poolers") == [f"create {one}" for one in (POOLER_ROLE, *MASTER, *REPLICAS)]
    assert lines(plan([LEADER, REPLICA], spec=BOTH)) == []


def test_a_changed_pooler_is_written_alone() -> None:
    section = {"connectionPooler": {"numberOfInstances": 3}}
    was = {"connectionPooler": {"numberOfInstances": 2}}
    assert lines(plan([LEADER, REPLICA], spec=section, was=was)) == [f"apply Deployment/acid-demo-pooler ({CHANGED})"]


def test_a_user_list_with_another_password_is_written() -> None:
    """The password of the pooler's role comes from its Secret."""
    role = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": POOLER_ROLE.removeprefix("Secret/"), "labels": {"cluster-name": "acid-demo"}},
        "data": {"username": base64.b64encode(b"pooler").decode(), "password": base64.b64encode(b"new").decode()},
    }
    made = plan([LEADER, REPLICA], spec={"enableConnectionPooler": True}, extra=[role])
    assert effects(made, "poolers") == ["apply Secret/acid-demo-pooler-u", "apply Deployment/acid-demo-pooler"]
    (write,) = [step for step in made.steps if isinstance(step, Apply) and "pooler-u" in step.subject]
    assert "new" not in repr(write) + repr(write.manifest)


def test_a_disabled_pooler_is_removed_and_the_password_stays() -> None:
    was = {**BOTH, "users": {"app": []}}
    made = plan([LEADER, REPLICA], spec={"users": {"app": []}, "enableReplicaConnectionPooler": True}, was=was)
    order = [MASTER[3], MASTER[2], MASTER[1], MASTER[0]]
    assert [line for line in lines(made) if "connection keys" not in line] == [
        f"delete {one} ({GONE})" for one in order
    ]
    assert {step.uid for step in made.steps if isinstance(step, Delete)} == {
        f"uid-of-{one.replace('/', '-')}" for one in order
    }


SIDECAR = {"enableConnectionPooler": True, "connectionPooler": {"sidecar": True}}


def test_the_pgbouncer_sidecar_starts_before_the_service_points_to_it() -> None:
    made = plan([LEADER, REPLICA], spec=SIDECAR, was={"enableConnectionPooler": True})
    assert lines(made, "poolers", "obsolete") == [
        "switch Service/acid-demo-pooler to the new pods is held back: "
        "PgBouncer does not run in acid-demo-0, acid-demo-1 yet"
    ]


def test_the_pgbouncer_sidecar_is_removed_after_the_service_points_elsewhere() -> None:
    made = plan([LEADER, REPLICA], spec={"enableConnectionPooler": True}, was=SIDECAR)
    assert lines(made) == [
        f"create PodDisruptionBudget/acid-demo-pooler ({MISSING})",
        f"create Deployment/acid-demo-pooler ({MISSING})",
        "switch Service/acid-demo-pooler to the new pods is held back: its pods are not ready yet",
    ]


def pooler_pod(**annotations: str) -> dict[str, Any]:
    labels = {"cluster-name": "acid-demo", "connection-pooler": "acid-demo-pooler"}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "acid-demo-pooler-xyz", "labels": labels, "annotations": annotations},
    }


def test_a_flagged_pooler_pod_is_replaced() -> None:
    spec = {"enableConnectionPooler": True}
    flag = "zalando-postgres-operator-rolling-update-required"
    assert lines(plan([LEADER, REPLICA], spec=spec, extra=[pooler_pod()])) == []
    assert lines(plan([LEADER, REPLICA], spec=spec, extra=[pooler_pod(**{flag: "true"})])) == [
        "delete Pod/acid-demo-pooler-xyz (it carries the rolling update flag)"
    ]


BACKUP = {"enableLogicalBackup": True}
JOB = "CronJob/logical-backup-acid-demo"


def test_the_backup_job() -> None:
    assert lines(plan([LEADER, REPLICA], spec=BACKUP, was={})) == [f"create {JOB} ({MISSING})"]
    assert lines(plan([LEADER, REPLICA], spec=BACKUP)) == []
    other = {**BACKUP, "logicalBackupSchedule": "5 5 * * *"}
    assert lines(plan([LEADER, REPLICA], spec=other, was=BACKUP)) == [f"apply {JOB} ({CHANGED})"]
    assert lines(plan([LEADER, REPLICA], spec={}, was=BACKUP)) == [f"delete {JOB} ({GONE})"]
    assert effects(plan([], spec={**BACKUP, "numberOfInstances": 0}, was={}), "logical backup") == []


def test_a_foreign_object_with_the_same_name_stays() -> None:
    """It has no label of ours, or neither operator wrote it."""
    for labels in ({"cluster-name": "acid-demo"}, {"cluster-name": "acid-demo", "application": "spilo-logical-backup"}):
        theirs = {
            "apiVersion": "batch/v1",
            "kind": "CronJob",
            "metadata": {"name": "logical-backup-acid-demo", "labels": labels},
            "spec": {},
        }
        assert effects(plan([LEADER, REPLICA], extra=[theirs])) == []


def stream(application: str, name: str, manager: str = "postgres-operator") -> dict[str, Any]:
    labels = {"application": "spilo", "cluster-name": "acid-demo", "team": "acid"}
    entry = {"manager": manager, "operation": "Update", "fieldsV1": {"f:spec": {}}}
    return {
        "apiVersion": "zalando.org/v1",
        "kind": "FabricEventStream",
        "metadata": {"name": name, "labels": labels, "managedFields": [entry]},
        "spec": {"applicationId": application, "eventStreams": []},
    }


DESIRED = {"streams": [{"applicationId": "app", "database": "shop", "tables": {"t": {"eventType": "e"}}}]}


def test_event_streams_keep_their_names_and_removed_ones_are_deleted() -> None:
    extra = [stream("app", "acid-demo-abcde"), stream("old", "acid-demo-fghij")]
    made = plan([LEADER, REPLICA], spec=DESIRED, extra=extra)
    assert effects(made, "event streams", "obsolete") == [
        "apply FabricEventStream/acid-demo-abcde",
        "delete FabricEventStream/acid-demo-fghij",
    ]


def seen(spec: dict[str, Any], extra: list[dict[str, Any]], contents: Contents | Unknown) -> list[str]:
    world = make_cluster([LEADER, REPLICA], spec=spec, extra=extra)
    catalogs = Catalogs(server_version=180000, contents={"shop": contents})
    context = replace(world.context, event_streams_installed=True)
    made = plan_cluster(replace(world, context=context, observed=replace(world.observed, catalogs=catalogs)))
    return lines(made, "publications", "event streams", "obsolete")


def test_streams_of_a_table_that_does_not_exist_wait_for_it() -> None:
    assert seen(DESIRED, [], Contents(missing=frozenset({("public", "t")}))) == [
        "publication fes_shop_app is held back: no table public.t in database shop; "
        "streams of the application wait for it"
    ]


def test_an_object_is_deleted_after_its_publication() -> None:
    """Only this object shows that there may be one."""
    left = [stream("app", "acid-demo-abcde")]
    published = Contents(None, {"fes_shop_app": PublicationFacts(frozenset({("public", "t")}), PUBLISHED)})
    assert seen({}, left, published) == [
        "drop publication/fes_shop_app in database/shop (spec.streams no longer needs it)"
    ]
    assert seen({}, left, Unknown("no route")) == []
    assert seen({}, left, Contents()) == ["delete FabricEventStream/acid-demo-abcde (the manifest no longer needs it)"]


@pytest.mark.parametrize("spec", [DESIRED, {}])
def test_without_their_crd_event_streams_are_not_mentioned(spec: dict[str, Any]) -> None:
    assert effects(plan([LEADER, REPLICA], spec=spec), "event streams", "obsolete") == []


def test_a_stream_that_a_user_created_stays() -> None:
    extra = [stream("theirs", "acid-demo-theirs", manager="kubectl")]
    assert effects(plan([LEADER, REPLICA], extra=extra), "obsolete") == []
