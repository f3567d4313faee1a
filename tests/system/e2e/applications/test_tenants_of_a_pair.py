"""Tenants keep their data and their logins through a switch between two clusters, and through the switch back."""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterator
from dataclasses import replace

import psycopg
import pytest

from tests.support.kube.tenant_objects import (
    database_request,
    ready_condition,
    requests_path,
    secret_keys,
    wait_for_reason,
)
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Api, Platform, eventually, platform
from tests.system.e2e.commands import command

pytestmark = [pytest.mark.cluster, pytest.mark.long]

NAMES = ("stays", "moves", "leaves")
"""During the switch, the first object is not edited, the second follows the advice, and the third is deleted."""
HELD = dict.fromkeys(NAMES, "Held")
REMOVAL = {"roles": "drop", "databases": "drop"}
Site = tuple[Platform, Api, Cluster, Cluster]


def states(cluster: Cluster) -> dict[str, str]:
    return {one["name"]: one["state"] for one in cluster.resource["status"].get("tenants", ())}


def message(api: Api, name: str) -> str:
    return str(ready_condition(api.get(f"{requests_path(api)}/{name}"))["message"])


def add_row(api: Api, name: str, cluster: Cluster) -> int:
    """Write with the object's Secret, which must lead to the cluster. Return the number of rows."""
    wait_for_reason(api, name)
    keys = secret_keys(api, f"{name}-postgres")
    assert keys["host"] == f"{cluster.name}.{cluster.api.namespace}.svc"

    def connect() -> psycopg.Connection[tuple[int]]:
        where = {"hostaddr": cluster.service_address(), "target_session_attrs": "read-write"}
        return psycopg.connect(keys["uri"], **where, connect_timeout=10, autocommit=True)

    with eventually(connect, f"{name} gets in") as session:
        session.execute("CREATE TABLE IF NOT EXISTS notes (); INSERT INTO notes DEFAULT VALUES")
        return session.execute("SELECT count(*) FROM notes").fetchall()[0][0]


def follow_advice(api: Api, output: str, name: str) -> None:
    [words] = [shlex.split(line) for line in output.splitlines() if f"patch postgresdatabase {name} " in line]
    assert words[words.index("-n") + 1] == api.namespace
    api.merge(f"{requests_path(api)}/{name}", json.loads(words[-1]))


@pytest.fixture
def site() -> Iterator[Site]:
    """The tenants' namespace, a cluster with one row of each tenant, and its standby."""
    with platform() as place:
        api = replace(place.api, namespace=f"wiki-{place.api.namespace}")
        place.api.call("POST", "/api/v1/namespaces", {"metadata": {"name": api.namespace}})
        watched = f"{place.api.namespace},{api.namespace}"
        place.operator.environment = {**place.operator.environment, "WATCHED_NAMESPACE": watched}
        place.operator.start()
        spec = {"numberOfInstances": 1, "tenants": {"namespaces": [api.namespace]}, "removal": REMOVAL}
        first = Cluster(place.api, "acid-shared").create(**spec)
        for name in NAMES:
            manifest = database_request(f"{api.namespace}/{name}", f"{place.api.namespace}/{first.name}")
            api.apply(f"{requests_path(api)}/{name}", manifest)
        first.wait_settled(members=1)
        assert [add_row(api, name, first) for name in NAMES] == [1, 1, 1]
        second = Cluster(place.api, "acid-b").create(**spec, standby={"standby_host": first.name})
        second.wait_settled(members=1)
        eventually(lambda: states(second) == HELD, "the standby lists the tenants")
        yield place, api, first, second
        place.api.call("DELETE", f"/api/v1/namespaces/{api.namespace}")


def test_tenants_hold_their_data_through_a_switch_and_back(site: Site) -> None:
    place, api, first, second = site
    output = command(place, "switchover", first.name, "--to-cluster", second.name)
    edit = f"set spec.cluster to {{namespace: {place.api.namespace}, name: {second.name}}}"
    eventually(lambda: message(api, "stays").endswith(edit), "the object says where its data is")
    follow_advice(api, output, "moves")
    assert add_row(api, "moves", second) == 2
    eventually(lambda: states(first) == HELD, "the demoted cluster serves no tenant")

    # Dropping the third database shows that the removal has run for all.
    second.change(removal=REMOVAL | {"destroyDataOf": [f"{api.namespace}_{name}" for name in ("stays", "leaves")]})
    api.call("DELETE", f"{requests_path(api)}/leaves")
    eventually(lambda: states(second) == {"stays": "Held", "moves": "Served"}, "only one database is dropped")
    assert second.ask(f"SELECT rolcanlogin FROM pg_roles WHERE rolname = '{api.namespace}_stays'") is True
    eventually(lambda: states(first) == {"stays": "Held", "moves": "Held"}, "the standby follows the drop")

    output = command(place, "switchover", second.name, "--to-cluster", first.name)
    assert "postgresdatabase stays" not in output
    assert add_row(api, "stays", first) == 2
    eventually(lambda: states(first) == {"stays": "Served", "moves": "Held"}, "the moved object keeps its hold")
    follow_advice(api, output, "moves")
    assert add_row(api, "moves", first) == 3


def test_only_a_review_releases_the_tenants_of_a_lost_source(site: Site) -> None:
    place, api, first, second = site
    place.api.call("DELETE", first.path)
    eventually(lambda: place.api.find(first.path) is None, "the source is deleted")
    output = command(place, "promote", second.name)
    eventually(lambda: f"standby {place.api.namespace}/{second.name} was promoted" in message(api, "stays"), "advice")
    follow_advice(api, output, "moves")
    assert add_row(api, "moves", second) == 2

    second.change(removal=REMOVAL | {"destroyDataOf": [f"{api.namespace}_{name}" for name in ("stays", "leaves")]})
    api.call("DELETE", f"{requests_path(api)}/leaves")
    api.merge(f"{requests_path(api)}/moves", {"spec": {"secretKeys": {"URL": "uri"}}})
    wait_for_reason(api, "moves")  # a round has seen both changes
    assert states(second) == {"stays": "Missing", "moves": "Served", "leaves": "Missing"}

    [note] = [one["message"] for one in second.resource["status"]["tenants"] if one["name"] == "leaves"]
    annotation, _, value = note.split()[-1].partition("=")
    place.api.merge(second.path, {"metadata": {"annotations": {annotation: value}}})
    eventually(lambda: states(second) == {"stays": "Missing", "moves": "Served"}, "only one database is dropped")


def test_a_tenant_is_warned_of_a_second_writer(site: Site) -> None:
    place, api, _, second = site
    command(place, "promote", second.name, "--force")
    eventually(lambda: "both accept writes" in message(api, "stays"), "the object names the conflict")
