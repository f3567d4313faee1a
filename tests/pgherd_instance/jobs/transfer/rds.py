"""A server with the roles and the hidden database of Amazon RDS."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from tests.pgherd_instance.jobs.transfer.servers import LOGICAL, PASSWORD, run
from tests.support.servers.postgresql_server import Server, running_server

# RDS lets members of rds_replication replicate. PostgreSQL itself needs the attribute.
ROLES = f"""
CREATE ROLE rdsadmin SUPERUSER LOGIN;
CREATE ROLE rds_replication;
CREATE ROLE rds_superuser IN ROLE rds_replication, pg_monitor, pg_signal_backend, pg_create_subscription;
GRANT SET ON PARAMETER session_replication_role TO rds_superuser;
CREATE ROLE master LOGIN CREATEDB CREATEROLE REPLICATION PASSWORD '{PASSWORD}' IN ROLE rds_superuser;
CREATE ROLE app LOGIN PASSWORD '{PASSWORD}';
GRANT app TO master WITH ADMIN OPTION;
"""


@contextlib.contextmanager
def like_rds(major: int, **settings: str) -> Iterator[Server]:
    """Run a server of version 16 or newer whose administrator ``master`` is no superuser."""
    with running_server(major, {**LOGICAL, **settings}, login="md5") as server:
        run(server, "postgres", ROLES)
        run(server, "postgres", "CREATE DATABASE rdsadmin OWNER rdsadmin")
        run(server, "postgres", "REVOKE ALL ON DATABASE rdsadmin FROM PUBLIC")
        yield server
