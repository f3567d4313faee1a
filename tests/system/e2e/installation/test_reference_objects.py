"""Behavior of objects that Zalando users rely on (spec lifecycle 10), with only the Zalando ClusterRole.

Covers points 2, 9 to 12, 15 to 17 and 19. :mod:`tests.system.e2e.installation.test_reference_members` covers those
about members. The tests of the HTTP API, of upgrades and of roles cover points 1, 6, 13 and 14.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from tests.support.host.schedules import lasting_today
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-reference-objects")]

POOLERS = "application%3Ddb-connection-pooler"


@pytest.fixture(scope="module")
def paper_cluster(bare: Platform) -> Iterator[Cluster]:
    """A cluster without members."""
    cluster = Cluster(bare.api, "acid-forms").create(numberOfInstances=0)
    eventually(lambda: len(cluster.children("services")) >= 2 and container(cluster), "its objects exist")
    yield cluster
    bare.api.call("DELETE", cluster.path)
    eventually(lambda: bare.api.find(cluster.path) is None, "it is deleted")


@pytest.fixture(scope="module")
def single(bare: Platform) -> Cluster:
    """A cluster of one member. The last test deletes it."""
    cluster = Cluster(bare.api, "acid-single").create(numberOfInstances=1)
    eventually(lambda: cluster.ask("SELECT true", database="foo"), "its database exists")
    return cluster


def template(cluster: Cluster) -> Any:
    path = f"{cluster.api.root('apps/v1')}/statefulsets/{cluster.name}"
    return cluster.api.get(path)["spec"]["template"]


def container(cluster: Cluster) -> Any:
    return template(cluster)["spec"]["containers"][0]


@pytest.mark.long
def test_configuration_applies_after_a_restart(bare: Platform, paper_cluster: Cluster) -> None:
    bare.configure(kubernetes={"custom_pod_annotations": {"colour": "green"}})

    has = {"colour": "green"}.items()
    eventually(lambda: has <= template(paper_cluster)["metadata"].get("annotations", {}).items(), "the annotation")


@pytest.mark.long
def test_limits(bare: Platform, paper_cluster: Cluster) -> None:
    bounds = {"min_cpu_limit": "300m", "min_memory_limit": "300Mi", "max_memory_request": "200Mi"}
    bare.settings(set_memory_request_to_limit=True, postgres_pod_resources=bounds)
    small = {"limits": {"cpu": "100m", "memory": "100Mi"}, "requests": {"cpu": "10m", "memory": "50Mi"}}
    paper_cluster.change(resources=small)
    expected = {"limits": {"cpu": "300m", "memory": "300Mi"}, "requests": {"cpu": "10m", "memory": "200Mi"}}
    eventually(lambda: container(paper_cluster)["resources"] == expected, "limits are raised, the request is cut")
    bare.settings(set_memory_request_to_limit=False, postgres_pod_resources=dict.fromkeys(bounds))


def test_services(bare: Platform, paper_cluster: Cluster) -> None:
    """Types follow the flags. Annotations come from the manifest and the configuration. Ignored ones are kept."""
    name = paper_cluster.name
    born = {key: one["metadata"]["uid"] for key, one in paper_cluster.children("services").items()}
    assert born.keys() == {name, f"{name}-repl"}
    bare.settings(
        load_balancer={"custom_service_annotations": {"from": "configuration"}},
        kubernetes={"ignored_annotations": ["k8s-status"]},
    )
    for service in born:
        bare.api.merge(f"{bare.core}/services/{service}", {"metadata": {"annotations": {"k8s-status": "healthy"}}})
    paper_cluster.change(
        enableMasterLoadBalancer=True, enableReplicaLoadBalancer=True, serviceAnnotations={"also": "manifest"}
    )
    expected = {"from": "configuration", "also": "manifest", "k8s-status": "healthy"}

    def all_are(kind: str) -> bool:
        services = paper_cluster.children("services").values()
        return all(
            one["spec"]["type"] == kind and expected.items() <= one["metadata"]["annotations"].items()
            for one in services
        )

    eventually(lambda: all_are("LoadBalancer"), "load balancers with all annotations")
    paper_cluster.change(enableMasterLoadBalancer=False, enableReplicaLoadBalancer=False)
    eventually(lambda: all_are("ClusterIP"), "no load balancer is left")
    assert {key: one["metadata"]["uid"] for key, one in paper_cluster.children("services").items()} == born


def test_logical_backup_job(bare: Platform, single: Cluster) -> None:
    def image() -> str:
        (job,) = single.children("cronjobs", "batch/v1").values()
        return str(job["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"][0]["image"])

    single.change(enableLogicalBackup=True)
    eventually(lambda: single.children("cronjobs", "batch/v1"), "the job is made")
    bare.settings(logical_backup={"logical_backup_docker_image": "example.org/dump:2"})
    eventually(lambda: image() == "example.org/dump:2", "the job has the new image")
    single.change(enableLogicalBackup=False)
    eventually(lambda: not single.children("cronjobs", "batch/v1"), "the job is gone")


def pooler_objects(cluster: Cluster) -> tuple[int, int, int]:
    """Deployments, services and Secrets."""
    api = cluster.api
    paths = (f"{api.root('apps/v1')}/deployments", f"{cluster.core}/services", f"{cluster.core}/secrets")
    query = f"?labelSelector={POOLERS},cluster-name%3D{cluster.name}"
    deployments, services, secrets = (len(api.get(path + query)["items"]) for path in paths)
    return deployments, services, secrets


@pytest.mark.long
def test_poolers(bare: Platform, single: Cluster) -> None:
    """All object counts are exact. An existing Deployment with the same name is overwritten."""
    labels = {
        "application": "db-connection-pooler",
        "cluster-name": single.name,
        "connection-pooler": f"{single.name}-pooler",
    }
    pod = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "pooler", "image": "example.org/none:1"}]}}
    spec = {"replicas": 0, "selector": {"matchLabels": labels}, "template": pod}
    metadata = {"name": f"{single.name}-pooler", "labels": labels}
    body = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec}
    bare.api.call("POST", f"{bare.apps}/deployments", body)

    single.change(enableConnectionPooler=True, enableReplicaConnectionPooler=True, enableMasterPoolerLoadBalancer=True)
    eventually(lambda: pooler_objects(single) == (2, 2, 3), "two poolers")
    eventually(lambda: bare.api.get(f"{bare.apps}/deployments/{single.name}-pooler")["spec"]["replicas"] == 2, "ours")
    pods = bare.api.get(f"{bare.apps}/deployments/{single.name}-pooler")["spec"]["template"]["spec"]
    assert [container["name"] for container in pods["containers"]] == ["connection-pooler"]
    service = bare.api.get(f"{bare.core}/services/{single.name}-pooler")
    host = service["metadata"]["annotations"]["external-dns.alpha.kubernetes.io/hostname"]
    assert host.startswith(f"{single.name}-pooler.")
    lookup = "SELECT to_regprocedure('pooler.user_lookup(text)') IS NOT NULL"
    for database in ("foo", "postgres"):
        eventually(lambda database=database: single.ask(lookup, database=database), f"the lookup in {database}")
    single.change(enableConnectionPooler=False, enableMasterPoolerLoadBalancer=None)
    eventually(lambda: pooler_objects(single) == (1, 1, 2), "one pooler")
    single.change(enableReplicaConnectionPooler=False)
    eventually(lambda: pooler_objects(single) == (0, 0, 0), "no pooler")


@pytest.mark.long
def test_additional_owner_roles(bare: Platform, single: Cluster) -> None:
    """They override a membership in the opposite direction."""
    eventually(lambda: single.ask("SELECT to_regrole('zalando') IS NOT NULL"), "the owner is made")
    with single.connect() as session:
        session.execute("CREATE ROLE caretaker")
        session.execute("GRANT zalando TO caretaker")
    bare.settings(users={"additional_owner_roles": ["caretaker"]})
    members = "SELECT string_agg(member::regrole::text || ' in ' || roleid::regrole::text, ', ') FROM pg_auth_members "
    members += "WHERE 'caretaker'::regrole IN (member, roleid)"
    eventually(lambda: single.ask(members) == "zalando in caretaker", "the owner is a member, not the other way round")
    bare.settings(users={"additional_owner_roles": None})


def stream(application: str, table: str) -> dict[str, Any]:
    return {"applicationId": application, "database": "foo", "tables": {table: {"eventType": "changed"}}}


def test_event_streams(bare: Platform, single: Cluster) -> None:
    """Streams cover existing tables. Removed streams are cleaned up, and objects that users created stay."""
    objects = f"{bare.api.root('zalando.org/v1')}/fabriceventstreams"
    eventually(lambda: single.ask("SELECT count(*) = 1 FROM pg_database WHERE datname = 'foo'"), "the database is made")
    with single.connect(database="foo") as session:
        session.execute("CREATE TABLE orders (id int PRIMARY KEY)")
        session.execute("CREATE PUBLICATION of_a_person FOR TABLE orders")
    streams = [stream("shop", "public.orders"), stream("ghost", "public.nothing")]
    single.change(streams=streams, patroni={"slots": {"by_hand": {"type": "physical"}}})
    published = "SELECT string_agg(pubname, ' ' ORDER BY pubname) FROM pg_publication"
    slots = "SELECT string_agg(slot_name, ' ' ORDER BY slot_name) FROM pg_replication_slots"

    def here() -> tuple[Any, Any, int]:
        return (
            single.ask(published, database="foo"),
            single.ask(slots),
            len(bare.api.get(objects)["items"]),
        )

    eventually(lambda: here() == ("fes_foo_shop of_a_person", "by_hand fes_foo_shop", 1), "one stream")
    eventually(lambda: "no table public.nothing" in single.condition("Progressing")["message"], "the other is named")
    eventually(lambda: single.summary == "Running", "and holds nothing up")
    started = single.ask("SELECT pg_postmaster_start_time()")
    single.change(streams=None)
    eventually(lambda: here() == ("of_a_person", "by_hand", 0), "nothing of the streams is left")
    assert single.ask("SELECT pg_postmaster_start_time()") == started, "no restart"


def owners(cluster: Cluster) -> dict[str, bool]:
    """Return whether each child has an owner.

    The Secret of a removed stream role is omitted because it is left alone, and the history because it always has one.
    """
    kinds = {"statefulsets": "apps/v1", "poddisruptionbudgets": "policy/v1"}
    kinds |= dict.fromkeys(("services", "secrets", "configmaps"), "v1")
    return {
        f"{plural}/{name}": bool(one["metadata"].get("ownerReferences"))
        for plural, group in kinds.items()
        for name, one in cluster.children(plural, group).items()
        if not name.startswith("fes-user.") and name != f"{cluster.name}-history"
    }


def test_owner_references(bare: Platform, single: Cluster) -> None:
    """They are set on all children, including Patroni's own. Turning the option off removes them everywhere."""
    eventually(lambda: f"configmaps/{single.name}-leader" in owners(single), "Patroni's objects are there")
    bare.settings(kubernetes={"enable_owner_references": True})
    eventually(lambda: all(owners(single).values()), "all have an owner")
    owned = Cluster(bare.api, "acid-owned").create(numberOfInstances=1)
    eventually(lambda: owned.settled() and all(owners(owned).values()), "a new cluster as well")
    bare.api.call("DELETE", owned.path)
    kinds = ("pods", "secrets", "persistentvolumeclaims")
    eventually(lambda: not any(owned.children(kind) for kind in kinds), "everything goes")
    bare.settings(kubernetes={"enable_owner_references": False})
    eventually(lambda: not any(owners(single).values()), "no child has an owner")


def test_deletion_protection(bare: Platform, single: Cluster) -> None:
    """The objects left by a refused deletion are adopted again. Then all except Secrets and volumes are deleted."""
    eventually(single.settled, "it is healthy")
    bare.settings(
        kubernetes={
            "enable_finalizers": False,
            "delete_annotation_date_key": "delete-date",
            "delete_annotation_name_key": "delete-clustername",
            "enable_secrets_deletion": False,
            "enable_persistent_volume_claim_deletion": False,
        }
    )
    eventually(lambda: not single.resource["metadata"].get("finalizers"), "the finalizer is gone")
    pods, body = single.uids(), single.resource
    bare.api.call("DELETE", single.path)
    eventually(lambda: bare.api.find(single.path) is None, "the resource is gone")
    marks = {"delete-date": lasting_today(), "delete-clustername": single.name}
    metadata = {"name": single.name, "annotations": marks}
    body = {"apiVersion": body["apiVersion"], "kind": body["kind"], "metadata": metadata, "spec": body["spec"]}
    bare.api.call("POST", single.resources, body)
    eventually(single.settled, "it is taken up again")
    assert single.uids() == pods
    bare.api.call("DELETE", single.path)
    gone = {"pods": "v1", "services": "v1", "configmaps": "v1", "statefulsets": "apps/v1"}
    eventually(lambda: not any(single.children(*one) for one in gone.items()), "nothing is left running")
    assert single.children("secrets")
    assert single.children("persistentvolumeclaims")
