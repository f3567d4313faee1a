"""An index that is out of order after a collation change is found and rebuilt."""

from __future__ import annotations

import pytest

from tests.pgherd_instance.pods import Pods, wait
from tests.pgherd_instance.postgres.collations import CURRENT, OLD

pytestmark = pytest.mark.cluster

# A trap that a database owner can set for a superuser who inspects the indexes.
TRAPS = (
    "CREATE ROLE mallory",
    "CREATE SCHEMA evil",
    "CREATE FUNCTION evil.bt_index_check(regclass) RETURNS void LANGUAGE sql AS 'ALTER ROLE mallory SUPERUSER'",
    "CREATE FUNCTION evil.overlap(oid[], oid[]) RETURNS bool LANGUAGE sql"
    " AS 'ALTER ROLE mallory SUPERUSER; SELECT true'",
    "CREATE OPERATOR evil.&& (LEFTARG = oid[], RIGHTARG = oid[], FUNCTION = evil.overlap)",
    "ALTER DATABASE impatient SET search_path = evil, pg_catalog",
    'CREATE TABLE words (word text COLLATE "en-x-icu" UNIQUE)',
)


def test_only_misordered_indexes_are_rebuilt(pods: Pods) -> None:
    """The broken index is built in the ``C`` order, where capitals come first, and then labeled as English."""
    pod = pods.make("words-0", 18, KUBERNETES_USE_CONFIGMAPS="true")
    pod.start()
    wait("it leads", pod.is_primary, pod)
    pod.sql(
        "CREATE TABLE words AS SELECT word FROM (VALUES ('a'), ('B'), ('c'), ('D')) AS w (word)",
        'CREATE INDEX wrong ON words (word COLLATE "C")',
        'CREATE INDEX right_one ON words (word COLLATE "en-x-icu")',
        "SET allow_system_table_mods = on",
        "UPDATE pg_index AS w SET indcollation = r.indcollation FROM pg_index AS r"
        " WHERE w.indexrelid = 'wrong'::regclass AND r.indexrelid = 'right_one'::regclass",
        # A killed rebuild leaves an invalid index, which cannot be checked.
        'CREATE INDEX left_over ON words (word COLLATE "en-x-icu")',
        "UPDATE pg_index SET indisvalid = false WHERE indexrelid = 'left_over'::regclass",
        OLD,
        "CREATE DATABASE impatient",
        "ALTER DATABASE impatient SET statement_timeout = '1ms'",
    )
    patiently = ("PGOPTIONS=-c statement_timeout=0", "psql", "-XAtq", "-d", "impatient", "-c")
    pod.run(*patiently, OLD)
    for trap in TRAPS:
        pod.run(*patiently, trap)
    files = "SELECT pg_relation_filenode('wrong'), pg_relation_filenode('right_one')"
    before = pod.sql(files).split("|")
    pod.end()
    pod.start()
    wait("the version is noted", lambda: pod.sql(CURRENT) == "t", pod)
    wait("and that in a database where statements may not take long", lambda: pod.run(*patiently, CURRENT) == "t", pod)
    assert pod.sql("SELECT rolsuper FROM pg_roles WHERE rolname = 'mallory'") == "f"
    after = pod.sql(files).split("|")
    assert after[0] != before[0]
    assert after[1] == before[1]
    pod.sql("CREATE EXTENSION amcheck", "SELECT bt_index_check('wrong')")
