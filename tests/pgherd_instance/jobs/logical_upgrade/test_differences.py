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
GRANT SET ON PARAMETER log_statement TO team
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
        run(old, "postgres", MEANWHILE)
        assert differences.copy_properties(conninfo(new), conninfo(old)) == []
        assert everything(new) == everything(old)
        assert run(new, "postgres", "SHOW datestyle", "bob") == [("ISO, DMY",)]
        assert "SCRAM-SHA-256$" not in new.log.read_text()

        run(new, "postgres", "CREATE TABLE theirs (); ALTER TABLE theirs OWNER TO ann")
        run(old, "postgres", "ALTER ROLE ann RENAME TO anna")
        (refusal,) = differences.copy_properties(conninfo(new), conninfo(old))
        assert refusal.startswith('role ann cannot be changed in the other version: role "ann" cannot be dropped')

        before = everything(old)
        run(new, "postgres", "GRANT pg_maintain TO bob; CREATE ROLE later")
        (refusal,) = differences.copy_properties(conninfo(old), conninfo(new), is_trial=True)
        assert refusal.startswith("the membership pg_maintain of role bob cannot be changed")
        assert everything(old) == before


def test_altered_parameters_and_origins_reach_the_other_version() -> None:
    with running_server(15) as old, running_server(18) as new:
        for setting in ("old_snapshot_threshold = 1", "work_mem = 99", "search_path = 'a,b', c"):
            run(old, "postgres", f"ALTER SYSTEM SET {setting}")
        run(old, "postgres", "SELECT pg_replication_origin_create(name) FROM unnest('{used,unused}'::text[]) name")
        for source, target, position in ((old, new, "1/1"), (new, old, "2/2")):
            run(source, "postgres", f"SELECT pg_replication_origin_advance('used', '{position}')")
            differences.copy_parameters(conninfo(target), conninfo(source))
            differences.copy_origins(conninfo(target), conninfo(source))
            assert dict(run(target, "postgres", differences.ORIGINS)) == {"used": position, "unused": None}
            if target is new:
                assert dict(run(new, "postgres", differences.ALTERED)) == {"work_mem": "99", "search_path": '"a,b", c'}
                run(new, "postgres", "ALTER SYSTEM RESET work_mem")
        assert dict(run(old, "postgres", differences.ALTERED)).keys() == {"old_snapshot_threshold", "search_path"}
