"""Proposed indexes on a real server: each runs as printed, and PostgreSQL then uses it."""

from __future__ import annotations

import json

import msgspec
import pytest

from pgdiagnosis import care, catalog
from pgdiagnosis.activity import Calls
from pgdiagnosis.indexes import proposal
from pgdiagnosis.report import StatementRow
from pgdiagnosis.statement_history import Figures
from pgherd_instance.sampler.planner import TIMED_OUT, Subject, examine
from tests.pgherd_instance.sampler.shops import running_shop
from tests.support.host.polling import eventually

pytestmark = pytest.mark.system

SCHEMA = """
CREATE TABLE people (id int PRIMARY KEY, email varchar, "Odd.name" text, data jsonb, tags int[], seen timestamptz,
    team int, gone bool, code int);
INSERT INTO people SELECT i, md5(i::text), md5(i::text), jsonb_build_object('sku', i), ARRAY[i],
    now() - i * interval '1 h', i, i = 7, i % 2 FROM generate_series(1, 20000) AS i;
CREATE TABLE teams (id int PRIMARY KEY, name text UNIQUE);
INSERT INTO teams SELECT i, i FROM generate_series(1, 20000) AS i;
ALTER TABLE people ADD CONSTRAINT member FOREIGN KEY (team) REFERENCES teams ON DELETE CASCADE;
CREATE TABLE events (day int, device int) PARTITION BY LIST (day);
CREATE TABLE events_a PARTITION OF events FOR VALUES IN (0);
CREATE TABLE events_b PARTITION OF events FOR VALUES IN (1);
INSERT INTO events SELECT i % 2, i FROM generate_series(1, 15000) AS i;
CREATE FUNCTION is_taken(wanted text) RETURNS bool LANGUAGE plpgsql AS $$
    DECLARE person people; BEGIN -- select nothing here
    SELECT * INTO STRICT person FROM teams WHERE id = 1;
    IF EXISTS (SELECT FROM people AS p WHERE p.email = wanted AND p.id <> person.id) THEN RETURN true; END IF;
    RETURN false; END $$;
ANALYZE
"""
SECRET = "4111"
CASES = {
    "lower(email) = '4111'": "((lower((email)::text)))",
    "email = '4111' AND seen > now()": "(email, seen)",
    "\"Odd.name\" IN ('4111', 'b')": '("Odd.name")',
    "email ILIKE '%4111%'": "USING gin (email gin_trgm_ops)",
    "email LIKE '4111%'": "(email text_pattern_ops)",
    "data ->> 'sku' = '4111'": "((data ->> 'sku'::text))",
    "data @> '{\"sku\": 4111}'": "USING gin (data)",
    "tags && ARRAY[4111]": "USING gin (tags)",
    "to_tsvector('simple', email) @@ to_tsquery('simple', '4111')": (
        "USING gin ((to_tsvector('simple'::regconfig, (email)::text)))"
    ),
    "gone": "(gone)",
    "id = 4111 OR team = 4111": "(team)",
    "code = 1 ORDER BY seen DESC LIMIT 5": "(code, seen DESC)",
    "team = (SELECT id FROM teams WHERE name = '4111')": "(team)",
    "EXISTS (SELECT FROM teams AS t WHERE t.id = team AND name = '4111')": "(team)",
}
HOPELESS = (
    "code = 1",
    "seen::date = '2026-01-01'",
    "id + 4111 = 5000",
    "email::int = 4111",
    "4111 = ANY(tags)",
    "team = 4111 OR code + 1 = id",
    "team = code",
)


@pytest.fixture(scope="module", params=[18, pytest.param(12, marks=pytest.mark.long)])
def shop(request):
    with running_shop(request.param, autovacuum="off") as running:
        running.sql(SCHEMA)
        yield running


def plan(shop, text, functions=()):
    def attempt():
        found = examine(shop.login, Subject("key", "shop", "shop", (text,)), functions, superuser=False)
        return found if found.problem != TIMED_OUT else None

    found = eventually(attempt)
    assert not found.problem
    assert SECRET not in repr([msgspec.to_builtins((scan.terms, scan.order, scan.joined)) for scan in found.scans])
    return found


def scans_after(shop, fixes, text):
    """Return the plan that the fixes give, and undo them."""
    with shop.connect(user="postgres") as connection, connection.transaction(force_rollback=True):
        for fix in fixes:
            connection.execute(fix.code.replace(" CONCURRENTLY", "").encode())
        return str(connection.execute(f"EXPLAIN {text}".encode()).fetchall())


@pytest.mark.parametrize("condition", CASES)
def test_the_index_is_used(shop, condition):
    text = f"SELECT * FROM people WHERE {condition}"
    fixes = list(proposal(plan(shop, text)).fixes("shop"))
    assert fixes[-1].code == f"CREATE INDEX CONCURRENTLY ON public.people {CASES[condition]}"
    assert "Seq Scan on people" not in scans_after(shop, fixes, text)


@pytest.mark.parametrize("condition", HOPELESS)
def test_no_index_is_proposed_that_fails_or_does_not_help(shop, condition):
    assert proposal(plan(shop, f"SELECT * FROM people WHERE {condition}")) is None


def test_a_plan_gives_no_advice_once_its_table_has_a_new_index(shop):
    def advice():
        read = shop.sql("SET search_path = pg_catalog", catalog.DATABASE, user="postgres")
        database = msgspec.json.decode(json.dumps(read), type=catalog.Database)
        return [one.fix.code for one in care.on_statements([row], database)]

    text = "SELECT * FROM people WHERE team = 4111"
    row = StatementRow(text, "shop", "", Figures(1, 1, 1), None, plan(shop, text))
    assert advice() == ["CREATE INDEX CONCURRENTLY ON public.people (team)"]
    shop.sql("CREATE INDEX followed ON people (team)")
    try:
        assert advice() == []
    finally:
        shop.sql("DROP INDEX followed")


def test_a_maximum_needs_an_index(shop):
    assert proposal(plan(shop, "SELECT max(seen) FROM people")).keys == "seen"


def test_all_partitions_get_the_index(shop):
    fixes = list(proposal(plan(shop, "SELECT * FROM events WHERE day = 0 AND device = 4111")).fixes("shop"))
    assert [fix.code.partition(" (")[0] for fix in fixes] == [
        "CREATE INDEX CONCURRENTLY ON public.events_a",
        "CREATE INDEX CONCURRENTLY ON public.events_b",
        "CREATE INDEX ON public.events",
    ]
    assert "Seq Scan" not in scans_after(shop, fixes, "SELECT * FROM events WHERE day = 1 AND device = 5")


def test_a_deletion_is_followed_into_its_foreign_keys(shop):
    (inner,) = plan(shop, "DELETE FROM teams WHERE id = $1").inner
    assert (inner.origin, proposal(inner.plan).keys) == ("foreign key member", "team")


def test_a_call_is_followed_into_its_function(shop):
    function = Calls(shop.sql("SELECT 'is_taken'::regproc::oid"), "is_taken", 10, 1)
    (inner,) = plan(shop, "SELECT is_taken('4111')", [function]).inner
    assert (inner.origin, proposal(inner.plan).keys) == ("function is_taken", "email")
