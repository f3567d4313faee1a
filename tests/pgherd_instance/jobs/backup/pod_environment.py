"""Lets the pod's programs find a server that runs without Patroni."""

from __future__ import annotations

import os
from pathlib import Path

import yaml

from pgherd_instance.system.supervision import PATRONI_YML
from tests.pgarchive.databases import Database


def pod_environment(database: Database, run: Path) -> dict[str, str]:
    """Write patroni.yml to the directory ``run``, and return the variables of a process."""
    login = {"username": "postgres", "password": ""}
    section = {
        "data_dir": str(database.data),
        "listen": "127.0.0.1:5432",
        "parameters": {"unix_socket_directories": str(database.folder)},
        "connect_address": "127.0.0.1:5432",
        "authentication": {"superuser": login, "replication": login},
    }
    patroni = {"name": "a", "restapi": {"connect_address": "127.0.0.1:9"}, "postgresql": section}
    (run / "patroni.yml").write_text(yaml.safe_dump(patroni))
    return {**os.environ, PATRONI_YML: str(run / "patroni.yml")}
