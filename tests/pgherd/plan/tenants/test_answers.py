"""The answers that ``PostgresDatabase`` objects get, and their status as GitOps tools read it."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from pgherd.api.crd import postgres_database_crd
from pgherd.desired.network.network_policy import desired_network_policy
from pgherd.desired.tenants.admission import admit
from pgherd.desired.tenants.branches import Circumstances
from pgherd.desired.tenants.checks import consent_faults
from pgherd.desired.tenants.offer import offer_of
from pgherd.facts.databases.ownership import OwnedDatabase, OwnedRole, Ownership, RoleGrant, TenantRecord
from pgherd.facts.key import Key
from pgherd.facts.objects.tenants import Answer, DatabaseRequest, TenantReason
from pgherd.plan.tenants.status import request_status
from tests.pgherd.plan.demo_context import context
from tests.support.kube.argo_cd import assess
from tests.support.kube.tenant_objects import database_request

CLUSTER = "default/acid-demo"
ROLES = {
    "wiki_old": OwnedRole(TenantRecord(Key("wiki", "old"), "wiki_old", "wiki_old")),
    "wiki_manual": OwnedRole(),
    "member": OwnedRole(groups=(RoleGrant("admin", "member"),)),
    "foo_user": OwnedRole(),
}
OWNERS = {"wiki_old": "wiki_old", "a": "wiki_manual", "b": "wiki_manual", "c": "member", "d": "foo_user"}


def request(name: str = "wiki/main", status: Any = None, **spec: Any) -> DatabaseRequest:
    manifest = database_request(name, CLUSTER, **spec)
    manifest["metadata"]["generation"] = 1
    return msgspec.convert({**manifest, "status": status or {}}, DatabaseRequest)


def answers(*requests: DatabaseRequest, major: int = 16, **consent: Any) -> list[str]:
    offer = offer_of(context({"tenants": {"namespaces": ["*"], **consent}}))
    ownership = Ownership(major, ROLES, {name: OwnedDatabase(owner) for name, owner in OWNERS.items()})
    decisions = admit(requests, offer, ownership, (), Circumstances(datetime.now(UTC)))
    ordered = (decisions[one.key] for one in requests)
    return [": ".join(one) if isinstance(one, Answer) else one.record.database for one in ordered]


@pytest.mark.parametrize(
    ("asked", "cluster", "reason", "text"),
    [
        (request(), {"namespaces": ["git"]}, "NotAllowed", f"owner of cluster {CLUSTER} must add it to spec.tenants"),
        (request(), {"major": 14}, "NotAllowed", "spec.postgresql.version"),
        (request(extensions=["dblink"]), {}, "NotAllowed", "spec.tenants.extensions"),
        (request("pg/monitor"), {}, "Invalid", "is reserved"),
        (request(f"wiki/{'a' * 59}"), {}, "Invalid", "longer than 63 bytes"),
        (request("foo/user261217"), {}, "Invalid", "rotated login"),
        (request(secretName="bad-"), {}, "Invalid", "spec.secretName"),
        (request(secretKeys={"URL": "url"}), {}, "Invalid", "spec.secretKeys.URL"),
        (request(secretKeys={"password": "uri"}), {}, "Invalid", "one of the usual keys"),
        (request(passwordFrom={"name": "main-postgres", "key": "uri"}), {}, "Invalid", "spec.passwordFrom.name"),
        (request(icuLocale="de", builtinLocale="C"), {}, "Invalid", "two sort orders"),
        (request(builtinLocale="C"), {}, "Invalid", "spec.builtinLocale needs PostgreSQL 17"),
        (request(), {"assign": {"x": "wiki/main", "y": "wiki/main"}}, "Invalid", "both x and y"),
        (request("wiki/old"), {"assign": {"new": "wiki/old"}}, "Invalid", "the data is in database wiki_old"),
        (request(status={"servedBy": "a/b", "database": "wiki_main"}), {}, "Invalid", "change spec.cluster back"),
        (request("wiki/manual"), {}, "NameTaken", "role wiki_manual"),
        (request("fes/user"), {}, "NameTaken", "role fes_user"),
        (request(), {"assign": {"wiki_main": "git/main"}}, "NameTaken", "database wiki_main"),
        (request(), {"assign": {"foo": "wiki/main"}}, "NameTaken", "database foo"),
        (request(), {"assign": {"a": "wiki/main"}}, "NameTaken", "has another database"),
        (request(), {"assign": {"c": "wiki/main"}}, "NameTaken", "a membership in admin"),
        (request(), {"assign": {"d": "wiki/main"}}, "NameTaken", "a role of the cluster's manifest"),
        (request(), {"maxPerNamespace": 1}, "LimitReached", "spec.tenants.maxPerNamespace"),
    ],
)
def test_a_refusal_names_its_cause(asked: DatabaseRequest, cluster: dict[str, Any], reason: str, text: str) -> None:
    [answer] = answers(asked, **cluster)
    assert answer.startswith(f"{reason}: ")
    assert text in answer


def test_the_limit_counts_each_namespace_and_spares_existing_data() -> None:
    given = answers(request("wiki/a"), request("wiki/b"), request("git/a"), maxPerNamespace=2)
    assert [one.partition(":")[0] for one in given] == ["wiki_a", "LimitReached", "git_a"]
    assert answers(request("wiki/old"), maxPerNamespace=0) == ["wiki_old"]


def test_an_object_follows_its_data_to_another_cluster() -> None:
    assert answers(request("wiki/old", {"servedBy": "a/b", "database": "wiki_old"})) == ["wiki_old"]


def test_an_error_stalls_after_a_minute_and_an_edit_starts_again() -> None:
    schema = postgres_database_crd()["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    asked, start = request(status=schema["properties"]["status"]["default"]), datetime.fromtimestamp(0, UTC)

    def health() -> str:
        seen = {"metadata": {"generation": asked.metadata.generation}, "status": msgspec.to_builtins(asked.status)}
        return assess(database_request("wiki/main", CLUSTER) | seen)[0]

    def health_at(seconds: int, reason: TenantReason = TenantReason.NOT_ALLOWED) -> str:
        nonlocal asked
        asked = replace(asked, status=request_status(asked, Answer(reason), None, start + timedelta(seconds=seconds)))
        return health()

    assert {health(), health_at(0, TenantReason.WAITING_FOR_CLUSTER), health_at(100), health_at(159)} == {"Progressing"}
    assert health_at(160) == "Degraded"
    stalled = asked.status
    assert (health_at(900), asked.status) == ("Degraded", stalled)
    asked = replace(asked, metadata=replace(asked.metadata, generation=2))
    assert {health(), health_at(901)} == {"Progressing"}
    assert health_at(902, TenantReason.AVAILABLE) == "Healthy"


def test_assignments_that_can_serve_no_object_are_reported() -> None:
    assign = {"my db": "wiki/a", "foo": "wiki/b", "good": "wiki/c", "twice": "wiki/c", "outside": "git/a"}
    faults = consent_faults(context({"tenants": {"namespaces": ["wiki"], "assign": assign}}))
    assert [next(name for name in assign if name in one.path) for one in faults] == ["my db", "foo", "twice", "outside"]


def test_a_key_in_the_file_of_the_authority_reaches_no_tenant() -> None:
    certificate, key = (f"-----BEGIN {kind}-----\nQUJD\n-----END {kind}-----\n" for kind in ("CERTIFICATE", "KEY"))
    assert offer_of(context({"enableServerCertificate": True}), key + certificate).authorities == certificate


@pytest.mark.parametrize("clients", [[], ["shop"]])
def test_tenants_join_the_clients_only_if_those_are_restricted(clients: list[str]) -> None:
    policy = desired_network_policy(context(config={"kubernetes": {"network_policy_clients": clients}}), ["wiki"])
    assert ("'wiki'" in str(policy["spec"]["ingress"][1])) == bool(clients)
