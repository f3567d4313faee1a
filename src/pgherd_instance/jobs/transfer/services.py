"""Recognizes managed services by their roles, and words each fix for the service."""

from __future__ import annotations

import re
from dataclasses import dataclass

from pgherd_instance.jobs.transfer.sides import Server

SERVICE_ROLE = re.compile(r"rds(_.*|admin|repladmin|topmgr)|cloudsql.*|alloydb.*|azure(_.*|su)|heroku_admin")
"""Roles that belong to a service. Their copies cannot log in, and exist only so that grants can name them."""
SERVICE_EXTENSION = re.compile(r"(aws|rds|google|azure|alloydb)_.*|azure|pgaadauth")
"""Extensions that exist only at a service."""


@dataclass(frozen=True)
class Service:
    """The fixes for one kind of server. Templates can use ``{role}``, ``{name}`` and ``{value}``."""

    title: str
    logical: str
    parameter: str
    replication: str = "ALTER ROLE {role} REPLICATION"
    admin: str = ""
    """Role that may create subscriptions."""


PLAIN = Service(
    "",
    "ALTER SYSTEM SET wal_level = logical, then restart the server",
    "ALTER SYSTEM SET {name} = {value}, then restart the server",
)
PGHERD = Service(
    "",
    "set spec.postgresql.parameters.wal_level to logical, which restarts each member once",
    'set spec.postgresql.parameters.{name} to "{value}", which restarts each member once',
)
BY_ROLE = {
    "rds_superuser": Service(
        "Amazon RDS or Aurora",
        "set rds.logical_replication to 1 in the parameter group, then reboot the instance",
        "set {name} to {value} in the parameter group, then reboot the instance",
        "GRANT rds_replication TO {role}",
        "rds_superuser",
    ),
    "alloydbsuperuser": Service(
        "AlloyDB",
        "set the database flag alloydb.logical_decoding to on, which restarts the instance",
        "set the database flag {name} to {value}, which restarts the instance",
        admin="alloydbsuperuser",
    ),
    "cloudsqlsuperuser": Service(
        "Cloud SQL",
        "set the database flag cloudsql.logical_decoding to on, which restarts the instance",
        "set the database flag {name} to {value}, which restarts the instance",
        admin="cloudsqlsuperuser",
    ),
    "azure_pg_admin": Service(
        "Azure",
        "set the server parameter wal_level to logical, then restart the server",
        "set the server parameter {name} to {value}, then restart the server",
        admin="azure_pg_admin",
    ),
    "heroku_admin": Service(
        "Heroku",
        "pass --method dump, because Heroku offers no logical replication",
        "pass --method dump, because Heroku offers no logical replication",
        "pass --method dump, because Heroku offers no logical replication",
    ),
}


def of(server: Server) -> Service:
    """Recognize the service. A pgherd cluster may have a service's roles from an import."""
    if server.is_local:
        return PGHERD
    roles = {name for (name,) in server.rows("SELECT rolname FROM pg_roles WHERE rolname = ANY (%s)", list(BY_ROLE))}
    return next((service for role, service in BY_ROLE.items() if role in roles), PLAIN)
