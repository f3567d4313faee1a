"""How a helper program reaches the pod's own server as its superuser: as patroni.yml says."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml

from pgherd_instance.config.environment import Role

PATRONI_YML = "PGHERD_PATRONI_YML"
KINDS = ("superuser", "replication")


def patroni() -> Mapping[str, Any]:
    """The content of patroni.yml."""
    # A person's command has the pod's environment, which does not name it.
    usual = f"{os.environ.get('PGHERD_POD_ROOT', '')}{os.environ.get('RW_DIR', '/run')}/postgres.yml"
    content: Mapping[str, Any] = yaml.safe_load(Path(os.environ.get(PATRONI_YML, usual)).read_text())
    return content


def _postgresql() -> Mapping[str, Any]:
    section: Mapping[str, Any] = patroni()["postgresql"]
    return section


def member_name() -> str:
    return str(patroni()["name"])


def rest_api() -> str:
    """Address of this pod's Patroni."""
    section = patroni()["restapi"]
    return f"{'https' if section.get('certfile') else 'http'}://{section['connect_address']}"


def data() -> Path:
    """The data directory."""
    return Path(_postgresql()["data_dir"])


def programs() -> Path:
    """PostgreSQL's ``bin``."""
    return Path(_postgresql()["bin_dir"])


def major() -> str:
    """The major version of the pod's PostgreSQL, which the path of its programs has."""
    return programs().parent.name


def roles() -> tuple[Role, ...]:
    """Superuser and replication role with the passwords that this pod was given."""
    authentication = _postgresql()["authentication"]
    return tuple(Role(role["username"], role["password"]) for role in map(authentication.get, KINDS) if role)


def local(database: str = "postgres") -> dict[str, str]:
    """libpq keywords, with the password (it is needed only where a user's pg_hba asks for one locally)."""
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
    """libpq keywords for a replication connection to the own server: through the socket, then as replicas connect.

    A user's ``pg_hba`` may have no line for the socket, but without the other one the cluster has no replicas.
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
