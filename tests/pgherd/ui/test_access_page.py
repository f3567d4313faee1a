"""The connection strings of the page "Access" are those that an application needs."""

from __future__ import annotations

import pytest

from pgherd.ui.access_table import access, command, proposed_login, recommended, settings
from tests.pgherd.desired.contexts import context, manifest

SHOP = {"shop": {"defaultUsers": True, "schemas": {"data": {}, "history": {"defaultUsers": True}}}}


@pytest.mark.parametrize(
    ("shown", "expected"),
    [
        ("", ("shop_writer_user", "shop")),
        ("shop_reader_user", ("shop_reader_user", "shop")),
        ("postgres", ("postgres", "postgres")),
    ],
)
def test_the_role_that_an_application_uses_comes_first(shown: str, expected: tuple[str, str]) -> None:
    table = access(context(manifest(preparedDatabases=SHOP)))
    assert proposed_login(table, shown) == expected


def test_the_pooler_and_the_secret_are_shown_only_if_they_exist() -> None:
    shown = settings(context(manifest(preparedDatabases=SHOP, enableConnectionPooler=True)), "shop_reader_user", "shop")
    assert shown["pooler URI"] == "postgresql://shop_reader_user@acid-demo-pooler.pg-demo.svc:5432/shop?sslmode=require"
    assert shown["Secret"] == "shop-reader-user.acid-demo.credentials.postgresql.acid.zalan.do"
    assert not {"pooler URI", "Secret"} & settings(context(manifest()), "other", "postgres").keys()


def test_the_recommended_strings_need_an_authority() -> None:
    assert not recommended(context(manifest()), "app", "shop")
    shown = recommended(context(manifest(enableServerCertificate=True)), "app", "shop", replica=True)
    assert shown["recommended-pgx-uri"] == (
        "postgresql://app@acid-demo-repl.pg-demo.svc:5432/shop"
        "?sslmode=verify-full&sslrootcert=/etc/pgherd/ca.crt&connect_timeout=5"
    )


def test_replicas_have_their_own_service_and_pooler() -> None:
    shown = settings(context(manifest(enableConnectionPooler=True)), "a b", "shop", replica=True)
    assert shown["URI"] == "postgresql://a%20b@acid-demo-repl.pg-demo.svc:5432/shop?sslmode=require"
    told = command("connect", context(manifest()), "a b", "shop", replica=True)
    assert told == "pgherd connect acid-demo -n pg-demo -U 'a b' -d shop --replica"
    assert "pooler URI" not in shown
    shown = settings(context(manifest(enableReplicaConnectionPooler=True)), "app", "shop", replica=True)
    assert "@acid-demo-pooler-repl.pg-demo.svc:" in shown["pooler URI"]
