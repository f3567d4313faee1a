"""The connection that ``pgherd connect`` shows first."""

from __future__ import annotations

from dataclasses import replace

import msgspec
import pytest

from pgherd.cli.connect.one_string import Answer, Choice
from pgherd.client.connection import spelled_strings, stored_strings
from pgherd.client.first_connection import DRIVERS, Login, doubt_about, ordinary_role, owner_of
from pgherd.facts.databases.dated_logins import current_name
from pgherd.facts.secret import Secret
from tests.pgherd.plan.simulated_secrets import keys, live, running

SPEC = {
    "users": {"group": ["NOLOGIN"], "wiki": None},
    "databases": {"archive": "group", "pages": "wiki"},
    "preparedDatabases": {"bare": {}, "shop": {"defaultUsers": True}},
}


@pytest.fixture(scope="module")
def world():
    return running(enableServerCertificate=True, enableConnectionPooler=True)


def test_the_default_login_is_an_owner():
    assert owner_of(SPEC) == Login("wiki", "pages")
    assert owner_of(SPEC, database="shop") == owner_of(SPEC, "shop_owner_user") == Login("shop_owner_user", "shop")
    assert owner_of(SPEC, database="bare") == Login("", "bare")
    assert current_name("wiki", ["wiki2", "wiki261217"]) == "wiki261217"


def test_a_guess_is_named():
    assert "several databases: pages, shop" in doubt_about(SPEC, "", "")
    assert "no login that owns shpo" in doubt_about(SPEC, "", "shpo")
    assert {doubt_about(SPEC, *choice) for choice in (("", "shop"), ("wiki", ""), ("postgres", "other"))} == {""}


@pytest.mark.parametrize("driver", DRIVERS)
def test_the_strings_are_those_of_the_secret_and_limit_no_statement(world, driver):
    login = Login("app", "shop", live(world).data["password"])
    for key in (DRIVERS[driver].encrypted, DRIVERS[driver].verified):
        assert login.string(key, "acid-demo.pg-demo.svc", 5432) == keys(world)[key]
        assert "timeout" not in keys(world)[key].lower()


def test_a_key_is_named_only_if_it_leads_to_the_chosen_place(world):
    cluster = {"namespace": "pg-demo", "cluster": "acid-demo", "tls": {}}
    answer = Answer(**cluster, login=Login("app", "shop"), choice=Choice(), replica=False, secret=live(world))
    assert answer.for_pods()["key"] == "verified-uri"
    assert replace(answer, choice=Choice("jdbc", pooler=True)).for_pods()["key"] == "pooler-verified-jdbc-uri"
    assert "@acid-demo-repl.pg-demo.svc" in replace(answer, replica=True).for_pods()["URI"]
    assert "/other?" in replace(answer, login=Login("app", "other")).for_pods()["URI"]
    assert replace(answer, secret=None).for_pods()["URI"].endswith("sslmode=require")


def test_stored_strings_are_the_secrets_without_the_password(world):
    secret, login = live(world), Login("app", "shop")
    shown = stored_strings(secret, login)
    assert shown == spelled_strings(login, "acid-demo.pg-demo.svc", can_verify=True)
    assert not stored_strings(secret, Login("app", "other"))
    own = {
        "uri": "postgres://app:p@ss:w/rd@db/shop",
        "jdbc-uri": "jdbc:postgresql://db:1/shop?password=p@ss",
        "node-uri": "password=p",
    }
    edited = msgspec.structs.replace(secret, data={"dbname": Secret("shop")} | {key: Secret(own[key]) for key in own})
    assert stored_strings(edited, login) == {"uri": "postgres://app@db/shop", "jdbc-uri": "jdbc:postgresql://db:1/shop"}


def test_the_console_proposes_no_superuser():
    assert ordinary_role(SPEC) == "wiki"
    assert ordinary_role({"users": {"boss": ["SUPERUSER"], "app": []}, "databases": {"foo": "boss"}}) == "app"
