"""Sequences and keys near their end are found, and each printed fix lets inserts continue."""

from __future__ import annotations

import pytest

from pgdiagnosis.care import Advice
from pgdiagnosis.dangers.sequence_queries import KEYS, PAGE, PAGES, Usage, sequences
from pgdiagnosis.dangers.sequences import on_sequences
from tests.pgdiagnosis.dangers.databases import Database

pytestmark = pytest.mark.system

ODD, ODD_COLUMN = '"My Schema"."order; ""x"" 5%"', r'U&"it' + r"'s\+00000Aid" + '"'
NEARLY = 2_140_000_000
AT_END = f"; SELECT setval('t_id_seq', {NEARLY})"
WIDEN = "ALTER TABLE public.t ALTER COLUMN id TYPE bigint"
SERIAL = f"{WIDEN}; ALTER SEQUENCE public.t_id_seq AS bigint"
FED = "CREATE TABLE t (id {} DEFAULT nextval('t_id_seq'))"


def usages(database: Database) -> list[Usage]:
    pages = [sequences(*page) for page in database.read(PAGES, list[tuple[int, int]])]
    return [database.read(query, Usage) for query in (*pages, KEYS)]


def advice(database: Database) -> list[Advice]:
    return list(on_sequences(database.name, (source for usage in usages(database) for source in usage.near)))


CASES = {
    "serial": (f"CREATE TABLE t (id serial PRIMARY KEY){AT_END}", SERIAL),
    "identity": (f"CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY){AT_END}", SERIAL),
    "a bigint sequence for an int column": (f"CREATE SEQUENCE t_id_seq; {FED.format('int')}{AT_END}", WIDEN),
    "an owned sequence without a default": (
        f"CREATE TABLE t (id int); CREATE SEQUENCE t_id_seq OWNED BY t.id{AT_END}",
        WIDEN,
    ),
    "a widened column whose sequence was forgotten": (
        f"CREATE TABLE t (id serial); {WIDEN}{AT_END}",
        "ALTER SEQUENCE public.t_id_seq AS bigint",
    ),
    "a bound": (
        f"CREATE SEQUENCE t_id_seq MAXVALUE {NEARLY + 9}; {FED.format('bigint')}{AT_END}",
        "ALTER SEQUENCE public.t_id_seq NO MAXVALUE",
    ),
    "a late start": (f"CREATE SEQUENCE t_id_seq START {NEARLY}; {FED.format('int')}", WIDEN),
    "descending": (
        f"CREATE SEQUENCE t_id_seq AS int INCREMENT -1 MINVALUE -{NEARLY + 9}; {FED.format('int')};"
        f"SELECT setval('t_id_seq', -{NEARLY})",
        f"{SERIAL} NO MINVALUE",
    ),
    "cycling beyond its column": (f"CREATE SEQUENCE t_id_seq CYCLE; {FED.format('int')}{AT_END}", WIDEN),
    "a domain": (
        f"CREATE DOMAIN a AS int; CREATE DOMAIN b AS a; CREATE SEQUENCE t_id_seq; {FED.format('b')}{AT_END}",
        WIDEN,
    ),
    "numeric": (
        f"CREATE SEQUENCE t_id_seq START 999999000; {FED.format('numeric(9)')}",
        "ALTER TABLE public.t ALTER COLUMN id TYPE numeric(19)",
    ),
    "partitions": (
        "CREATE TABLE t (id serial, day int DEFAULT 1) PARTITION BY LIST (day);"
        f"CREATE TABLE part PARTITION OF t DEFAULT{AT_END}",
        SERIAL,
    ),
    "int foreign keys to a bigint key": (
        "CREATE TABLE t (id bigserial PRIMARY KEY, shop int, UNIQUE (shop, id));"
        "CREATE TABLE wide (id bigint PRIMARY KEY REFERENCES t); CREATE TABLE far (id int REFERENCES wide);"
        f"CREATE TABLE u (a int REFERENCES t, b int, c int, FOREIGN KEY (c, b) REFERENCES t (shop, id)){AT_END}",
        "ALTER TABLE public.far ALTER COLUMN id TYPE bigint; "
        "ALTER TABLE public.u ALTER COLUMN a TYPE bigint, ALTER COLUMN b TYPE bigint",
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_the_fix_lets_inserts_pass_the_end(database: Database, case: str) -> None:
    schema, fix = CASES[case]
    database.run(schema)
    assert [one.fix.code for one in database.fix(lambda: advice(database))] == [fix]
    beyond = -(2**32) if case == "descending" else 2**32
    database.run(f"SELECT setval('t_id_seq', {beyond})", "INSERT INTO t DEFAULT VALUES")


def test_odd_names_and_the_cost(database: Database) -> None:
    database.run(
        f'CREATE SCHEMA "My Schema"; CREATE TABLE {ODD} ({ODD_COLUMN} smallserial PRIMARY KEY)',
        f"INSERT INTO {ODD} SELECT FROM generate_series(1, 30000); ANALYZE {ODD}",
    )
    (found,) = database.fix(lambda: advice(database))
    assert found.sentence.endswith(
        f"is at 30,000 and has used 91.5% of the smallint column {ODD}.{ODD_COLUMN}. Inserts fail beyond 32,767."
    )
    assert found.fix.note.startswith(f"rewrites {ODD} (1 MB) with all indexes, and blocks reads and writes meanwhile")


def test_a_key_that_the_application_fills(database: Database) -> None:
    database.run(
        "CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE hashed (LIKE t INCLUDING ALL)",
        "CREATE TABLE special (LIKE t INCLUDING ALL)",
        f"INSERT INTO t SELECT {NEARLY} + generate_series(1, 10000)",
        "INSERT INTO hashed SELECT hashint4(generate_series(1, 10000)) ON CONFLICT DO NOTHING",
        f"INSERT INTO special SELECT generate_series(1, 10000) UNION ALL SELECT {NEARLY}",
        "ANALYZE t, hashed, special",
    )
    (found,) = database.fix(lambda: advice(database))
    assert found.sentence.startswith("The key public.t.id is near 2,140,009,900 and has used 99.6%")


def test_harmless_sequences(database: Database) -> None:
    database.run(
        f"CREATE TABLE t (id bigserial){AT_END}; CREATE TABLE fresh (id serial)",
        "CREATE SEQUENCE ring MAXVALUE 100 START 99 CYCLE; CREATE TABLE r (id int DEFAULT nextval('ring'))",
        "CREATE TABLE computed (a int2 DEFAULT nextval('t_id_seq') % 7, b text DEFAULT nextval('t_id_seq'))",
        "CREATE SEQUENCE down AS int INCREMENT -1; CREATE SEQUENCE whole AS int MINVALUE -2147483648 START 1",
        "CREATE SEQUENCE half AS int START 1073741824",
    )
    with database.connect() as other:
        other.execute(f"CREATE TEMPORARY SEQUENCE own AS int START {NEARLY}".encode())
        assert advice(database) == []
        assert usages(database)[0].used == pytest.approx(0.5)


@pytest.mark.parametrize(
    ("schema", "obstacle"),
    [
        ("CREATE TABLE t (id serial); CREATE VIEW v AS SELECT id FROM t", "view public.v"),
        ("CREATE TABLE t (id serial); CREATE POLICY p ON t USING (id > 0)", "policy p on table public.t"),
        ("CREATE TABLE t (id serial, b int8 GENERATED ALWAYS AS (id) STORED)", "column b of table public.t"),
        ("CREATE TABLE t (id serial) PARTITION BY RANGE (id)", "the partition key of public.t"),
        ("CREATE TABLE t (id serial); CREATE TABLE log (old t)", "column old of table public.log"),
        ("CREATE TABLE t (id serial); CREATE TABLE c () INHERITS (t); CREATE VIEW v AS TABLE c", "view public.v"),
    ],
    ids=["view", "policy", "generated", "partition key", "row type", "view of a child"],
)
def test_a_fix_that_would_fail_is_not_printed(database: Database, schema: str, obstacle: str) -> None:
    database.run(schema + AT_END)
    (found,) = advice(database)
    assert not found.fix.code
    assert (
        f"{obstacle}. In database {database.name}, replace or drop that first, and then run: {SERIAL}" in found.fix.note
    )
    with pytest.raises(Exception, match="cannot alter"):
        database.run(SERIAL)


def test_the_end_of_bigint_has_no_command(database: Database) -> None:
    database.run(f"CREATE SEQUENCE s START {2**63 - 9}")
    (found,) = advice(database)
    assert (found.fix.code, found.sentence[-26:]) == ("", "9,223,372,036,854,775,807.")


def test_ddl_is_not_waited_for_and_every_page_is_read(database: Database) -> None:
    database.run(
        ";".join(f"CREATE SEQUENCE s{number}" for number in range(PAGE)), f"CREATE TABLE t (id serial){AT_END}"
    )
    with database.connect() as migration, migration.transaction():
        migration.execute("ALTER SEQUENCE s7 CACHE 2; LOCK TABLE t")
        assert [usage.locked for usage in usages(database)] == [("public.s7",), (), ()]
        assert [one.fix.code for one in advice(database)] == [SERIAL]
