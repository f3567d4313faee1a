"""Gives replicas the new version before the switch, so that the cluster never has only one copy of its data.

Each replica's pod copies the new server and runs the copy as its standby, next to the current data. After the switch,
the pod only has to fetch the last changes and swap the directories (:mod:`pgherd_instance.generations.standby_copy`).
"""

from __future__ import annotations

import time
from urllib.parse import urlsplit

from pgherd_instance.dcs.client import Dcs
from pgherd_instance.generations import previous
from pgherd_instance.generations.deletion import Cause, delete_generation
from pgherd_instance.jobs.copy import basebackup
from pgherd_instance.jobs.cutover import checks
from pgherd_instance.jobs.logical_upgrade import publisher, subscriber
from pgherd_instance.jobs.logical_upgrade.preparation import disk_space_guard, private_conninfo
from pgherd_instance.jobs.logical_upgrade.subscriber import PORT
from pgherd_instance.jobs.runner import Job
from pgherd_instance.postgres import connection, sessions
from pgherd_instance.postgres.data_directory import delete_scratch
from pgherd_instance.postgres.replay import private_server
from pgherd_instance.postgres.wal_placement import basebackup_options
from pgherd_instance.system import whole_files
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.lock import COPY
from pgjobs import Phase

PAUSE = 1.0
DISCONNECT_TIMEOUT = 600.0
"""Seconds without a connection to the new server after which the copy is discarded."""
RECEIVES = "SELECT count(*) FROM pg_catalog.pg_stat_wal_receiver WHERE status = 'streaming'"


def follow_copy(job: Job, version: str) -> None:
    """Run the standby until the switch or until cancelled. Raises InstanceError if the copy fails."""
    layout = job.layout
    directory, note = layout.standby, layout.directory / COPY
    if note.exists():  # left by a crashed run
        delete_generation(layout.beside(note.read_text()), Cause.UNFINISHED)
    previous.require_none(layout)
    local = sessions.local()
    if lacking := checks.make_disk_space(layout, local, copies=True):
        raise checks.Refused(*lacking)
    whole_files.write_durably(note, directory.name)
    job.say(Phase.CHECK, f"copying PostgreSQL {version} next to the current data")
    replication = connection.roles()[-1]
    environment = {**layout.environment(), "PGPASSWORD": replication.password}
    try:
        source = f"host={_leader(job.dcs)} port={PORT} user={replication.name} sslmode=require"
        with disk_space_guard(layout):
            command = [layout.program(version, "pg_basebackup"), "--pgdata", str(directory), "--dbname", source]
            basebackup.run([*command, *basebackup_options(directory)], environment)
            (directory / "standby.signal").touch(mode=0o600)
            settings = {
                **subscriber.settings(layout, len(publisher.databases(local)), version),
                "hot_standby": "on",
                "primary_conninfo": source,
            }
            programs = layout.bin_dir(version)
            with private_server(directory, programs, settings, environment) as socket:
                _stay(private_conninfo(layout, socket), job, version)
    finally:
        delete_scratch(directory)
        note.unlink(missing_ok=True)


def _leader(dcs: Dcs) -> str:
    leader = dcs.read().leader
    host = urlsplit(leader.member.conn_url).hostname if leader and leader.member.conn_url else None
    if host is None or leader is None or leader.name == dcs.name:
        raise checks.Refused("there is no leader to copy")
    return str(host)


def _stay(conninfo: str, job: Job, version: str) -> None:
    received = time.monotonic()
    while time.monotonic() < received + DISCONNECT_TIMEOUT:
        with publisher.connected(conninfo, "postgres") as server:
            if server.execute(RECEIVES).fetchone() != (0,):
                received = time.monotonic()
                job.say(Phase.READY, f"a standby of PostgreSQL {version} is streaming")
        time.sleep(PAUSE)
    raise InstanceError("the server of the new version is unreachable")
