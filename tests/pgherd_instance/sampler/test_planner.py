"""An examination executes nothing, and gives the application's code no rights."""

from __future__ import annotations

import subprocess

import msgspec
import pytest

from pgdiagnosis import planning
from pgdiagnosis.indexes import proposal
from pgdiagnosis.plans import Plan, outline
from pgherd_instance.sampler.planner import TIMED_OUT, Subject, examine
from tests.pgherd_instance.sampler.shops import Shop
from tests.support.host.polling import eventually

pytestmark = pytest.mark.system

# Planning calls an immutable function, and the planned table then tells who the caller was.
WHO = """CREATE FUNCTION is_superuser() RETURNS boolean IMMUTABLE LANGUAGE plpgsql
    AS $$ BEGIN RETURN (SELECT rolsuper FROM pg_roles WHERE rolname = session_user); END $$"""


def attempt(shop: Shop, text: str, role: str = "shop") -> Plan:
    return examine(shop.login, Subject("key", "shop", role, (text,)), superuser=role == "postgres")


def plan(shop: Shop, text: str, role: str = "shop") -> Plan:
    """Repeat an attempt that timed out on a busy machine."""
    return eventually(lambda: found if (found := attempt(shop, text, role)).problem != TIMED_OUT else None)


def test_nothing_is_executed_or_run_as_a_superuser(shop: Shop) -> None:
    assert plan(shop, "DELETE FROM orders WHERE id = $1").tables[0].indexes == {"orders_pkey": ("id",)}
    assert plan(shop, "SELECT 1; COMMIT; BEGIN READ WRITE; DELETE FROM orders; COMMIT").problem
    assert shop.sql("SELECT count(*) FROM orders") == 1

    shop.sql(WHO)
    assert plan(shop, "SELECT FROM orders WHERE is_superuser()").outline == ("Result",)
    assert plan(shop, "SELECT FROM orders WHERE NOT is_superuser()").outline == ("Seq Scan on orders",)
    assert plan(shop, "SELECT is_superuser()", "postgres").problem, "the owner can write to this schema"

    assert not planning.psql_script("SELECT 1; DELETE FROM orders")
    psql = [shop.programs / "psql", "-XAtq", "-U", "shop", f"host={shop.folder} port={shop.port} dbname=shop"]
    for text in ("DELETE FROM orders WHERE note = $1;", "DELETE FROM orders WHERE note <> '\\q :x' -- comment"):
        done = subprocess.run(psql, input=planning.psql_script(text).encode(), capture_output=True, check=True)
        assert outline(msgspec.json.decode(done.stdout)[0], 0).outline[-1] == "Seq Scan on orders"
    assert shop.sql("SELECT count(*) FROM orders") == 1

    shop.connect().execute("BEGIN; LOCK orders")
    assert attempt(shop, "SELECT FROM orders").problem == TIMED_OUT


@pytest.mark.long
def test_hypopg_verifies_a_missing_index(shop: Shop) -> None:
    if not shop.sql("SELECT count(*) FROM pg_available_extensions WHERE name = 'hypopg'"):
        pytest.skip("needs a PostgreSQL with hypopg in PGHERD_TEST_POSTGRESQL")
    shop.sql("CREATE EXTENSION hypopg", user="postgres")
    shop.sql("INSERT INTO orders SELECT i, md5(i::text) FROM generate_series(2, 50000) AS i", "ANALYZE orders")
    found = plan(shop, "SELECT * FROM orders WHERE note = $1")
    assert proposal(found)
    assert found.cost_with_index < found.cost / 10
