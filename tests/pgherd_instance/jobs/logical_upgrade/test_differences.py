"""Roles and database properties that change while the other version follows reach it in the handover."""

from __future__ import annotations

import pytest
from psycopg.conninfo import make_conninfo

from pgherd_instance.jobs.logical_upgrade import differences
from pgherd_instance.replication import properties
from tests.pgherd_instance.jobs.transfer.servers import PASSWORD, connect, run
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server, running_server

pytestmark = pytest.mark.long

BEFORE = """
CREATE ROLE team; CREATE ROLE bob LOGIN NOINHERIT PASSWORD 'old' IN ROLE team; CREATE ROLE gone;
ALTER ROLE bob SET work_mem = 99; GRANT CREATE ON DATABASE postgres TO gone; CREATE ROLE ann; GRANT team TO ann
"""
MEANWHILE = f"""
ALTER ROLE bob INHERIT PASSWORD '{PASSWORD}' VALID UNTIL '2099-01-01'; REVOKE team FROM bob; ALTER ROLE bob RESET ALL;
DROP OWNED BY gone; DROP ROLE gone; CREATE ROLE "New One" SUPERUSER CONNECTION LIMIT 3; COMMENT ON ROLE team IS 'us';
GRANT team TO ann WITH ADMIN OPTION; ALTER DATABASE postgres OWNER TO bob; REVOKE TEMP ON DATABASE postgres FROM PUBLIC;
ALTER ROLE ann IN DATABASE postgres SET search_path = "$user", 'a,b', C; ALTER ROLE ALL SET datestyle = 'ISO, DMY';
GRANT SET ON PARAMETER log_statement TO team; CREATE MATERIALIZED VIEW totals AS SELECT 1
"""


def conninfo(server: Server) -> str:
    return make_conninfo(host=server.host, port=server.port, user="postgres", password=SUPERUSER_PASSWORD.reveal())


def everything(server: Server) -> tuple[properties.Properties, properties.Properties]:
    with connect(server) as session:
        return properties.of_roles(session), properties.of_database(session, "postgres")


def test_changed_roles_reach_the_other_version() -> None:
    with running_server(15) as old, running_server(18) as new:
        for server in (old, new):
            run(server, "postgres", BEFORE)
        assert differences.note(conninfo(old)) == ""
        run(old, "postgres", MEANWHILE)
        assert differences.copy_properties(conninfo(new), conninfo(old)) == []
        assert everything(new) == everything(old)
        assert run(new, "postgres", "SHOW datestyle", "bob") == [("ISO, DMY",)]
        assert "SCRAM-SHA-256$" not in new.log.read_text()
        assert "refresh public.totals of database postgres afterwards" in differences.note(conninfo(old))

        run(new, "postgres", "CREATE TABLE theirs (); ALTER TABLE theirs OWNER TO ann")
        run(old, "postgres", "ALTER ROLE ann RENAME TO anna")
        (refusal,) = differences.copy_properties(conninfo(new), conninfo(old))
        assert refusal.startswith('role ann cannot be changed in the other version: role "ann" cannot be dropped')
