"""The levels of access that the catalogs' query reports are those that a login really has."""

from __future__ import annotations

import msgspec
import pytest

from pgherd.client.views.privileges import ACCESS, DatabaseAccess
from tests.pgherd_instance.queries import rows
from tests.support.servers.postgresql_server import running_server

pytestmark = pytest.mark.system

LOGINS = ("boss", "by_group", "one_column", "inserts", "later", "no_schema", "everything", "not_inheriting", "nothing")
SCHEMA = """
CREATE ROLE owners; CREATE ROLE readers; GRANT owners TO boss; GRANT readers TO by_group;
ALTER ROLE not_inheriting NOINHERIT; GRANT readers TO not_inheriting; GRANT pg_read_all_data TO everything;
CREATE TABLE notes (id int, note text); ALTER TABLE notes OWNER TO owners; CREATE EXTENSION pg_stat_statements;
GRANT SELECT ON notes TO readers; GRANT SELECT (id) ON notes TO one_column; GRANT INSERT ON notes TO inserts;
ALTER DEFAULT PRIVILEGES FOR ROLE owners GRANT UPDATE ON TABLES TO later;
CREATE SCHEMA hidden; CREATE TABLE hidden.notes (); GRANT SELECT ON hidden.notes TO no_schema
"""


def test_each_login_has_its_highest_level() -> None:
    with running_server(18) as server:
        rows(server, "".join(f"CREATE ROLE {name} LOGIN;" for name in LOGINS) + SCHEMA)
        ((printed,),) = rows(server, f"SELECT answer::text FROM ({ACCESS}) AS one (answer)")
    access = msgspec.json.decode(printed, type=DatabaseAccess)
    assert access.changes_tables == ("boss",)
    assert access.writes == ("inserts", "later")
    assert access.reads == ("by_group", "everything", "one_column")
