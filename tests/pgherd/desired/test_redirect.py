"""The forms in which an application's Secret names its database."""

from __future__ import annotations

from base64 import b64decode
from typing import Any

import pytest

from pgherd.desired import redirect
from pgherd.desired.redirect import PREVIOUS, Route
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.objects.metadata import Metadata
from pgherd.facts.secret import Secret

URL = Secret("postgresql://admin:x@old.example.org/shop")
ROUTE = Route.of("import", "ns", "acid", URL, {"shop": "store"})
OLD, NEW = "old.example.org", "acid.ns.svc"
LOGIN = [("db", "web", "p@ss", "shop")]


def secret(**data: str) -> SecretObject:
    return SecretObject(metadata=Metadata(name="db"), data={key: Secret(value) for key, value in data.items()})


def changes(one: SecretObject, route: Route = ROUTE) -> dict[str, str]:
    return {key: value.reveal() for key, value in redirect.rewritten(one, route).items()}


def patched(one: SecretObject, patch: dict[str, Any]) -> SecretObject:
    data = {key: value.reveal() for key, value in one.data.items()}
    data |= {key: value and b64decode(value.reveal()).decode() for key, value in patch.get("data", {}).items()}
    return secret(**{key: value for key, value in data.items() if value is not None})


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (
            f"postgres://web:p%40ss@{OLD}/shop?sslmode=disable",
            f"postgres://web:p%40ss@{NEW}:5432/store?sslmode=require",
        ),
        (
            f"a: 1\nurl: 'postgresql+psycopg://web:p%40ss@{OLD.upper()}:5432/shop'\n",
            f"a: 1\nurl: 'postgresql+psycopg://web:p%40ss@{NEW}:5432/store'\n",
        ),
        (
            f"jdbc:postgresql://{OLD}:5432/shop?user=web&password=p%40ss",
            f"jdbc:postgresql://{NEW}:5432/store?user=web&password=p%40ss",
        ),
        (f"host={OLD} dbname=shop user=web password='p@ss'", f"host={NEW} dbname=store user=web password='p@ss'"),
        (f"Host={OLD};Database=shop;User ID=web;Password=p@ss", f"Host={NEW};Database=store;User ID=web;Password=p@ss"),
    ],
)
def test_one_key_holds_the_connection(old: str, new: str) -> None:
    assert changes(secret(it=old)) == {"it": new}
    assert redirect.logins(secret(it=old), ROUTE) == LOGIN


def test_several_keys_hold_the_connection() -> None:
    one = secret(DB_HOST=OLD, DB_NAME="shop", DB_USER="web", DB_PASSWORD="p@ss", CACHE_HOST="cache", NAME="shop")
    assert changes(one) == {"DB_HOST": NEW, "DB_NAME": "store"}
    assert redirect.logins(one, ROUTE) == LOGIN


def test_another_port() -> None:
    route = Route.of("export", "ns", "acid", Secret("postgresql://admin:x@new:6000"), {"shop": "shop"})
    one = secret(PGHOST="acid-pooler.ns", PGPORT="5432", ADDRESS="acid:5432", DSN="host=acid", ONLY_HOST="acid")
    assert changes(one, route) == {}
    one = redirect.stating(one, ["shop"])
    assert changes(one, route) == {
        "PGHOST": "new",
        "PGPORT": "6000",
        "ADDRESS": "new:6000",
        "DSN": "host=new port=6000",
    }
    assert redirect.left(one, route) == ["ONLY_HOST"]


@pytest.mark.parametrize(
    "value",
    [
        f"postgres://{OLD}/other",
        f"postgres://{OLD}:6432/shop",
        f"postgres://{OLD},second/shop",
        f"https://{OLD}/shop",
        f"host={OLD} dbname=other",
        f"postgres://{OLD}/shop?dbname=other",
        f"postgres://{OLD}/shop?dbname=shop",
        f"postgres://{OLD}/shop?host=second",
        f"postgres://shop@{OLD}",
        f"host={OLD} user=shop",
    ],
)
def test_other_connections_stay_and_are_reported(value: str) -> None:
    one = secret(it=value, longer=f"postgres://{OLD}.uk/shop", binary=f"\ufffd postgres://{OLD}/shop")
    assert changes(one) == {}
    assert redirect.left(one, ROUTE) == ["it"]


def test_the_previous_values_are_kept_until_the_end() -> None:
    one = secret(url=f"postgres://{OLD}/shop", other="x")
    switched = patched(one, redirect.patch(one, ROUTE, is_last=False))
    assert switched.data.keys() == {"url", "other", PREVIOUS}
    assert redirect.patch(switched, ROUTE, is_last=False) == redirect.patch(switched, None, is_last=False) == {}
    back = Route.of("import", "ns", "acid", URL, {})
    assert patched(switched, redirect.patch(switched, back, is_last=False)) == one
    assert redirect.patch(switched, ROUTE, is_last=True) == {
        "data": {PREVIOUS: None},
        "metadata": {"labels": {"pgherd.io/redirect": None}},
    }


@pytest.mark.parametrize("key", ["DB_DATABASE_NAME", "CATALOG", "anything"])
def test_a_host_stays_unless_its_database_is_known_to_move(key: str) -> None:
    route = Route.of("import", "ns", "acid", URL, {"photos": "photos", "shop": "store"})
    one = secret(DB_HOSTNAME=OLD, DB_USERNAME="photos", DB_PASSWORD="x", **{key: "wiki"})
    assert redirect.patch(one, route, is_last=False) == {}
    assert redirect.unnamed(one, route) == ["DB_HOSTNAME"]
    for stated in (["wiki"], ["shop"], ["photos", "wiki"]):
        assert changes(redirect.stating(one, stated), route) == {}
    assert changes(redirect.stating(one, ["photos"]), route) == {"DB_HOSTNAME": NEW}


def test_a_host_that_serves_two_databases_is_found() -> None:
    one = secret(DB_HOST=OLD, DB_NAME="shop", DB_USER="blog", SECOND="wiki", url=f"postgres://{OLD}/blog")
    assert redirect.naming(one, ROUTE, ["wiki", "blog"]) == ["SECOND"]
    assert redirect.naming(secret(url=f"postgres://{OLD}/shop", SECOND="wiki"), ROUTE, ["wiki"]) == []
