"""A foreign key is reported if PostgreSQL has no index for its check, and the printed index ends that."""

from __future__ import annotations

import msgspec
import psycopg
import pytest

from pgdiagnosis import care, catalog
from pgdiagnosis.care import Advice
from pgdiagnosis.dangers.foreign_keys import LARGE, UNINDEXED, ForeignKey, on_foreign_keys
from tests.pgdiagnosis.dangers.databases import Database

pytestmark = pytest.mark.system

PARENT = "CREATE TABLE parent (id int PRIMARY KEY, shop int, UNIQUE (shop, id))"
ROWS = f"SELECT i, 1, i FROM generate_series(1, {LARGE}) AS i"
# An unchecked key needs the same index, and saves the test the parent's rows.
SINGLE = "ALTER TABLE t ADD FOREIGN KEY (parent) REFERENCES parent NOT VALID"
DOUBLE = "ALTER TABLE t ADD FOREIGN KEY (shop, parent) REFERENCES parent (shop, id) NOT VALID"


def advice(database: Database) -> list[Advice]:
    return list(on_foreign_keys(database.name, database.read(UNINDEXED, list[ForeignKey])))


def table(database: Database, *statements: str) -> None:
    database.run(PARENT, "CREATE TABLE t (parent int, shop int, other int)", f"INSERT INTO t {ROWS}", *statements)
    database.run("ANALYZE t")


@pytest.mark.parametrize(
    ("key", "columns", "usable", "useless"),
    [
        (
            SINGLE,
            "parent",
            ["(parent, other)", "(parent DESC)", "USING hash (parent)", "(parent) WHERE parent IS NOT NULL"],
            [
                "(other, parent)",
                "(other) INCLUDE (parent)",
                "((parent + 0), parent)",
                "(parent) WHERE other > 0",
                "(parent) WHERE other IS NOT NULL",
                "(parent) WHERE parent IS NULL",
            ],
        ),
        (
            DOUBLE,
            "shop, parent",
            ["(parent, shop)", "(parent)", "(shop, parent) WHERE shop IS NOT NULL AND parent IS NOT NULL"],
            ["(shop)", "(shop, other, parent)", "(shop) INCLUDE (parent)"],
        ),
    ],
    ids=["one column", "two columns"],
)
def test_which_indexes_serve(database: Database, key: str, columns: str, usable: list[str], useless: list[str]) -> None:
    table(database, key, *(f"CREATE INDEX ON t {index}" for index in useless))
    for index in usable:
        database.run(f"CREATE INDEX usable ON t {index}")
        assert advice(database) == [], index
        database.run("DROP INDEX usable")
    (found,) = database.fix(lambda: advice(database))
    assert found.fix.code == f"CREATE INDEX CONCURRENTLY ON public.t ({columns})"


def test_an_invalid_index_does_not_serve(database: Database) -> None:
    table(database, "INSERT INTO t VALUES (1)", SINGLE)
    with pytest.raises(psycopg.errors.UniqueViolation):
        database.run("CREATE UNIQUE INDEX CONCURRENTLY ON t (parent)")
    assert database.fix(lambda: advice(database))


def test_one_index_for_several_keys(database: Database) -> None:
    table(
        database, SINGLE, SINGLE, "ALTER TABLE t ADD FOREIGN KEY (parent, shop) REFERENCES parent (id, shop) NOT VALID"
    )
    assert len(database.fix(lambda: advice(database))) == 1


def test_a_small_table_needs_none(database: Database) -> None:
    table(database, SINGLE, "TRUNCATE t", "INSERT INTO t SELECT FROM generate_series(1, 500)")
    assert advice(database) == []


def test_odd_names_and_a_locked_table(database: Database) -> None:
    odd = '"My Schema"."order; ""x"" 5%"'
    database.run(
        'CREATE SCHEMA "My Schema"; CREATE TABLE parent (id text PRIMARY KEY)',
        f'CREATE TABLE {odd} ("user" text CONSTRAINT "It\'s" REFERENCES parent)',
        f'CREATE INDEX ON {odd} ("user" COLLATE "POSIX"); CREATE INDEX ON {odd} ("user") WHERE "user" > \'a\'',
        f"INSERT INTO {odd} SELECT FROM generate_series(1, {LARGE}); ANALYZE {odd}",
    )
    with database.connect() as migration, migration.transaction():
        migration.execute(f"LOCK TABLE {odd}".encode())
        assert advice(database)
    (found,) = database.fix(lambda: advice(database))
    assert found.sentence == (
        f'The foreign key "It\'s" has no usable index. Deleting one row of public.parent reads 10,000 rows of {odd}.'
    )


def test_partitions(database: Database) -> None:
    database.run(
        "CREATE TABLE parent (id int PRIMARY KEY) PARTITION BY HASH (id)",
        "CREATE TABLE whole PARTITION OF parent FOR VALUES WITH (MODULUS 1, REMAINDER 0)",
        "CREATE TABLE t (day int, parent int REFERENCES parent) PARTITION BY LIST (day)",
        "CREATE TABLE a PARTITION OF t FOR VALUES IN (0); CREATE INDEX ON a (parent)",
        "CREATE TABLE b (parent int, day int); ALTER TABLE t ATTACH PARTITION b FOR VALUES IN (1)",
        "CREATE TABLE c PARTITION OF t DEFAULT PARTITION BY LIST (day); CREATE TABLE d PARTITION OF c DEFAULT",
        "INSERT INTO t SELECT i % 3 FROM generate_series(1, 18000) AS i; ANALYZE t",
    )
    database.run("CREATE INDEX own ON b (parent)")
    assert advice(database) == []
    database.run("DROP INDEX own; CREATE INDEX ON ONLY t (parent)")
    (found,) = database.fix(lambda: advice(database))
    assert found.sentence.endswith("reads 12,000 rows of public.t.")
    assert found.fix.code == "CREATE INDEX ON public.t (parent)"
    assert found.fix.note.startswith("blocks writes")


def test_the_index_of_a_foreign_key_is_not_called_unused(database: Database) -> None:
    table(database, SINGLE, "CREATE INDEX needed ON t (parent); CREATE INDEX spare ON t (other)")
    read = database.read(catalog.DATABASE, catalog.Database)
    large = tuple(msgspec.structs.replace(index, size=2**30) for index in read.indexes)
    later = msgspec.structs.replace(read, statistics_age=care.UNUSED_FOR, indexes=large)
    assert [one.fix.code for one in care.on_indexes([later], complete=True)] == ["DROP INDEX CONCURRENTLY public.spare"]
