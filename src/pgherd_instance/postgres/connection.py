"""Connection settings for the pod's own server, read from patroni.yml."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml

from pgherd_instance.config.environment import Role
from pgherd_instance.system.supervision import patroni_file

KINDS = ("superuser", "replication")


def patroni() -> Mapping[str, Any]:
    """Return the content of patroni.yml."""
    content: Mapping[str, Any] = yaml.safe_load(patroni_file().read_text())
    return content


def _postgresql() -> Mapping[str, Any]:
    section: Mapping[str, Any] = patroni()["postgresql"]
    return section


def member_name() -> str:
    return str(patroni()["name"])


def rest_api() -> str:
    """Return the URL of this pod's Patroni."""
    section = patroni()["restapi"]
    return f"{'https' if section.get('certfile') else 'http'}://{section['connect_address']}"


def data() -> Path:
    """Return the data directory."""
    return Path(_postgresql()["data_dir"])


def programs() -> Path:
    """Return PostgreSQL's ``bin`` directory."""
    return Path(_postgresql()["bin_dir"])


def major() -> str:
    """Return the pod's major version, taken from the path of its binaries."""
    return programs().parent.name


def roles() -> tuple[Role, ...]:
    """Return the superuser and the replication role, with this pod's passwords."""
    authentication = _postgresql()["authentication"]
    return tuple(Role(role["username"], role["password"]) for role in map(authentication.get, KINDS) if role)


def local(database: str = "postgres") -> dict[str, str]:
    """Return libpq keywords for the superuser. The password matters only if a user's ``pg_hba`` requires it."""
    postgresql = _postgresql()
    superuser = postgresql["authentication"]["superuser"]
    return {
        "host": postgresql["parameters"]["unix_socket_directories"].split(",")[0],
        "port": postgresql["listen"].rpartition(":")[2],
        "user": superuser["username"],
        "password": superuser["password"],
        "dbname": database,
    }


def replication() -> tuple[dict[str, str], ...]:
    """Return libpq keywords for a replication connection: first through the socket, then as a replica would connect.

    A user's ``pg_hba`` may not allow the socket, but a cluster with replicas must allow the second way.
    """
    postgresql = _postgresql()
    role = postgresql["authentication"]["replication"]
    login = {"user": role["username"], "password": role["password"]}
    host, _, port = postgresql["connect_address"].rpartition(":")
    here = local()
    return (
        {"host": here["host"], "port": here["port"], **login},
        {"host": host.strip("[]"), "port": port, **login},
    )
