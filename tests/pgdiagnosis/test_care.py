"""Advice on a real catalog: each printed fix runs, and removes its warning."""

from __future__ import annotations

import json
from typing import Any

import msgspec
import pytest

from pgdiagnosis import care, catalog
from pgdiagnosis.catalog import Database, Index, Parameters, TableSize
from tests.pgherd_instance.sampler.shops import Shop, running_shop
from tests.support.host.polling import eventually

TABLE = '"order; DROP"'
PARAMETERS = Parameters(("shop",), 200_000_000, 2**27, 2**22, 100, 2**26, 3)


def read(shop: Shop, query: str, kind: Any) -> Any:
    return msgspec.json.decode(json.dumps(shop.sql("SET search_path = pg_catalog", query, user="postgres")), type=kind)


@pytest.mark.system
def test_fixes_run_as_printed() -> None:
    def advice() -> list[care.Advice]:
        database, parameters = read(shop, catalog.DATABASE, Database), read(shop, catalog.PARAMETERS, Parameters)
        return [*care.on_tables(database, parameters), *care.on_indexes([database], complete=True)]

    with running_shop(autovacuum="off") as shop:
        shop.sql(f"CREATE TABLE {TABLE} (id int PRIMARY KEY, a int)", f"CREATE INDEX ON {TABLE} (id DESC)")
        shop.sql(f'CREATE INDEX "Twin" ON {TABLE} (id)', f"CREATE INDEX partial ON {TABLE} (id) WHERE a > 0")
        shop.sql(f"INSERT INTO {TABLE} SELECT generate_series(1, 20000)", f"DELETE FROM {TABLE}")
        found = eventually(lambda: found if len(found := advice()) > 1 else None)
        assert [one.sentence for one in found] == [
            f"public.{TABLE} has 20,000 dead rows (100%) and was never vacuumed.",
            'The index public."Twin" duplicates public."order; DROP_pkey".',
        ]
        shop.sql(*(one.fix.code for one in found))
        eventually(lambda: not advice())


@pytest.mark.parametrize(
    ("replica_scans", "days", "complete", "is_unused"),
    [(0, 8, True, True), (1, 8, True, False), (0, 2, True, False), (0, 8, False, False)],
)
def test_an_index_is_unused_only_on_all_members(replica_scans: int, days: int, complete: bool, is_unused: bool) -> None:
    primary = Database("shop", 30 * 86400, indexes=(Index("public", "old", "a", 2**30),))
    replica = Database("shop", days * 86400, indexes=(Index("public", "old", "a", 2**30, replica_scans),))
    fixes = [advice.fix.code for advice in care.on_indexes([primary, replica], complete=complete)]
    assert fixes == (["DROP INDEX CONCURRENTLY public.old"] if is_unused else [])


def test_old_transaction_ids() -> None:
    database = Database("shop", 0, (TableSize("shop", "public", "log", id_age=2**30),))
    (advice,) = care.on_tables(database, PARAMETERS)
    assert advice.sentence == "public.log has used 50% of the transaction IDs. At 100%, writes stop."


def test_the_tables_of_a_standby_cluster_are_fixed_on_its_source() -> None:
    (table,) = care.on_tables(Database("shop", 0, (TableSize("shop", "public", "log", id_age=2**30),)), PARAMETERS)
    assert care.for_the_source(table).fix.note.startswith("run it on the source of this standby cluster; first end")
    slot = msgspec.structs.replace(table, topic="slots")
    assert care.for_the_source(slot) == slot


def test_memory_that_exceeds_the_limit() -> None:
    assert list(care.on_memory(PARAMETERS, 500 * 2**20)) == []
    (advice,) = care.on_memory(msgspec.structs.replace(PARAMETERS, work_mem=2**26), 2**30)
    assert advice.sentence == "100 connections may use 64 MB each, which exceeds the memory limit of 1 GB."
    assert advice.fix.code == "pgherd set NAME postgresql.parameters.work_mem=8MB"
