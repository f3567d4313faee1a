"""The decisions about statements of a dump that could lose something. ``test_dump_and_load.py`` runs the others."""

from __future__ import annotations

import re

import pytest

from pgherd_instance.jobs.transfer.servers.left_out import HELPER_EXTENSIONS, helper_names
from pgjobs.dumps import own_objects
from pgjobs.dumps.adaptation import Adaptation, Run, Target
from pgjobs.dumps.scripts import Script


@pytest.mark.parametrize(
    "text",
    [
        "CREATE SCHEMA user_management;CREATE TABLE user_management.create_user (id int)",
        "CREATE FUNCTION user_management.create_user(email text) RETURNS int RETURN 1",
        "CREATE FUNCTION public.user_lookup(id integer) RETURNS int RETURN 1",
        "CREATE FUNCTION f() RETURNS void AS $$ BEGIN END $$ LANGUAGE plpgsql",
        "ALTER TABLE t RENAME COLUMN owner TO holder",
        "ALTER TABLE t ADD n int, OWNER TO other",
        "REVOKE ALL ON t FROM PUBLIC, unknown",
        "INSERT INTO notes VALUES ('\nALTER TABLE t OWNER TO other')",
        "CREATE TABLE t ();DROP TABLE t",
    ],
)
def test_a_statement_that_only_resembles_a_skipped_one_runs(text):
    statements = list(Script([f"-- PostgreSQL database dump\n{text}".encode()]))
    decisions = Adaptation(Target(database="shop", role="app"), is_recoded=False).of(statements)
    assert [one for one in decisions if isinstance(one, Run)] == [Run(one) for one in statements]


def test_all_helpers_of_the_image_are_known():
    names = [f"{schema}.{name}" for schema, names in helper_names().items() for name in names]
    assert [name for name in names if not re.fullmatch(own_objects.HELPERS, name)] == []
    assert HELPER_EXTENSIONS.issubset(own_objects.EXTENSIONS)
