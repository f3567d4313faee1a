"""A new database gets its locale and its first SQL through the manifest."""

from __future__ import annotations

import pytest

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import eventually
from tests.system.e2e.commands import done

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-life")]

SCHEMA = "\ufeffCREATE TABLE products (name citext);\r\n"
PRODUCTS = "SELECT array_agg(name::text ORDER BY name::text) FROM data.products"


def spec(name):
    scripts = [
        {"configMapKeyRef": {"name": name, "key": "schema.sql"}},
        {"secretKeyRef": {"name": name, "key": "seed"}},
    ]
    return {
        "numberOfInstances": 1,
        "preparedDatabases": {"shop": {"defaultUsers": True, "extensions": {"citext": "data"}}},
        "databaseOptions": {"shop": {"icuLocale": "de", "initSql": scripts}},
    }


def message(cluster: Cluster, kind):
    return cluster.condition(kind).get("message", "")


@pytest.mark.long
def test_failing_sql_is_reported_and_corrected(shared, new_cluster):
    cluster = new_cluster()
    name, api = f"{cluster.name}-sql", shared.api
    api.call("POST", f"{cluster.core}/configmaps", {"metadata": {"name": name}, "data": {"schema.sql": SCHEMA}})
    wrong = {"seed": "\nSELECT 'hunter2'::int"}
    api.call("POST", f"{cluster.core}/secrets", {"metadata": {"name": name}, "stringData": wrong})
    cluster.create(**spec(name))
    error = f"initSql[1] (key seed of Secret {name}): line 2: InvalidTextRepresentation (SQLSTATE 22P02)"
    eventually(lambda: error in message(cluster, "Ready"), "the status has the error")
    assert cluster.condition("Ready")["reason"] == "DatabasesPending"
    assert cluster.ask("SELECT to_regclass('data.products')", database="shop") is None

    seed = {"seed": "INSERT INTO products VALUES ('Zebra'), ('Äpfel')"}
    api.merge(f"{cluster.core}/secrets/{name}", {"stringData": seed})
    cluster.wait_settled(members=1)
    assert cluster.ask(PRODUCTS, database="shop", user="shop_reader_user") == ["Äpfel", "Zebra"]
    assert cluster.ask("SELECT to_regnamespace('metric_helpers')", database="shop"), "as in a database from template1"
    assert cluster.condition("ConfigurationValid")["reason"] == "Valid"
    assert "hunter2" not in cluster.ask("SELECT string_agg(l::text, '') FROM postgres_log AS l")
    said = done(shared, "history", cluster.name) + done(shared, "logs", cluster.name)
    assert "hunter2" not in said + str(api.get(f"{cluster.core}/events"))

    cluster.change(databaseOptions={"foo": {"encoding": "LATIN1", "initSql": [{"sql": "CREATE TABLE late ()"}]}})
    eventually(lambda: "whose encoding is UTF8 instead of LATIN1" in message(cluster, "ConfigurationValid"), "it warns")
    assert "foo.initSql: does not run" in message(cluster, "ConfigurationValid")
    assert cluster.ask("SELECT to_regclass('late')", database="foo") is None


@pytest.mark.long
def test_a_clone_does_not_run_the_sql_again(new_cluster):
    options = {"foo": {"initSql": [{"sql": "CREATE TABLE IF NOT EXISTS runs (n int); INSERT INTO runs VALUES (1)"}]}}
    source = new_cluster().create(numberOfInstances=1, databaseOptions=options)
    source.wait_settled(members=1)
    copy = new_cluster().create(numberOfInstances=1, databaseOptions=options, clone={"cluster": source.name})
    copy.wait_settled(members=1)
    assert copy.ask("SELECT count(*) FROM runs", database="foo") == 1
    assert copy.condition("ConfigurationValid")["reason"] == "Valid"
