"""Prepares recovered data on a private server, before any client or worker can write to it.

Every restore, clone and backup proof takes this path.
"""

from __future__ import annotations

import logging
import os
from pathlib import Path

import psycopg
from psycopg.conninfo import make_conninfo

from pgherd_instance.config.environment import is_on
from pgherd_instance.jobs.upkeep.repair import Repair
from pgherd_instance.postgres import gate, remote_access, sessions
from pgherd_instance.postgres.private_settings import PORT
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.postgres.replay import private_server
from pgherd_instance.replication import subscriptions
from pgherd_instance.system.volume import VolumeLayout, major_of
from pgjobs.remote_access import CLEAR_PASSWORDS
from pgjobs.sort_order import CHECK_FIRST

logger = logging.getLogger(__name__)

SETTINGS = {"synchronous_standby_names": "", "timescaledb.disable_load": "on"}
"""Parameters of the server for :func:`prepare`. If the image lacked the data's version of TimescaleDB, each statement
would fail. The user can update that version only after the restore."""


def prepare_stopped(layout: InstanceLayout, data: Path, *, replaces_source: bool = False) -> None:
    """Start ``data`` for :func:`prepare`."""
    with private_server(data, layout.bin_dir(major_of(data)), SETTINGS, layout.environment()) as socket:
        prepare(login(socket, layout.superuser.name), data, replaces_source=replaces_source)


def login(socket: str, superuser: str) -> str:
    """Return the connection string of a private server."""
    return make_conninfo(host=socket, port=PORT, user=superuser, dbname="postgres")


def prepare(conninfo: str, data: Path, *, replaces_source: bool = False, checks_first: bool = False) -> None:
    """Disable subscriptions and remote access, and put the B-trees into this image's order. Raises InstanceError.

    Data that ``replaces_source`` keeps the names of its slots, and its access to other servers. No index stops a
    restore: the new primary continues the repair, and reports what fails. It rejects clients while a unique index is at
    risk.

    If the record vouches for the order, the primary checks the B-trees later. ``checks_first`` prevents that, and so
    does the variable :data:`~pgjobs.sort_order.CHECK_FIRST`.
    """
    if not replaces_source:
        remote_access.disable(conninfo)
        if is_on(os.environ.get(CLEAR_PASSWORDS, "")):
            remote_access.clear_passwords(conninfo)
    subscriptions.disable(conninfo, own_slots=replaces_source)
    gate.mark(data, closed=True)
    try:
        repair = Repair(conninfo, is_foreign=True, checks_all=True)
        if checks_first or is_on(os.environ.get(CHECK_FIRST, "")) or not repair.postpone():
            repair.before_clients()
        gate.mark(data, closed=bool(repair.at_risk))
    except psycopg.Error as error:
        logger.error("cannot check the order of the indexes: %s", sessions.message(error))
        VolumeLayout(data).doubt_indexes()
