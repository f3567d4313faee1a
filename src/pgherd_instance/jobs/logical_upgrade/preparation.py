"""Copies the running primary, upgrades the copy, and lets it catch up.

All files are in ``layout.new`` and belong to the running program. If it dies, the next attempt or the next pod start
removes them.
"""

from __future__ import annotations

import logging
import os
import signal
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import replace
from pathlib import Path

from psycopg.conninfo import make_conninfo

from pgarchive.system.progress import listening
from pgdiagnosis import log_texts
from pgherd_instance.jobs.copy import basebackup
from pgherd_instance.jobs.copy.copied_data import Copy
from pgherd_instance.jobs.logical_upgrade import publisher, schemas, subscriber
from pgherd_instance.jobs.logical_upgrade.publisher import COPY_SLOT, connected
from pgherd_instance.jobs.logical_upgrade.subscriber import PORT
from pgherd_instance.postgres import connection, postmaster, sessions
from pgherd_instance.postgres.data_directory import delete_new_data
from pgherd_instance.postgres.programs import InstanceLayout, run
from pgherd_instance.postgres.replay import beside_original, private_server
from pgherd_instance.postgres.wal_placement import place_wal
from pgherd_instance.system import lock, tablespaces, threads, wal_volume
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.lock import FOLLOWS, PUBLISHED
from pgherd_instance.system.volume import major_of

logger = logging.getLogger(__name__)

MAX_LAG = 1024 * 1024
"""Maximum lag of the new server at which it is ready to take over, in bytes."""
PAUSE = 0.5
WAL_FOR_COPIES = {"wal_keep_size": "1GB"}
"""Lets the replicas' copies of the new version resume after a short disconnection, and after the handover."""
NO_TABLESPACES = "a logical upgrade does not support tablespaces. To fix: upgrade in place"
MAKE_SLOT = "SELECT pg_catalog.pg_create_physical_replication_slot(%s, true)"
DROP_SLOT = "SELECT pg_catalog.pg_drop_replication_slot(%s)"
Say = Callable[[str], None]


class _VolumeFull(BaseException):
    """Raised by a signal handler. It is no Exception, because logging would swallow that."""


@contextmanager
def replicating(layout: InstanceLayout, source: str, target: str, say: Say) -> Iterator[subscriber.Monitor]:
    """Build version ``target`` in ``layout.new`` and replicate to it until the block ends.

    The new server is then shut down, and the primary's slots retain later changes. ``source`` connects to
    the primary as superuser. ``say`` receives progress messages.

    :raises InstanceError: the preparation failed. The caller then calls :func:`delete_preparation`.
    """
    delete_preparation(layout, source)
    subscriber.end(source)
    (layout.directory / PUBLISHED).touch()
    with disk_space_guard(layout), _subscribed(layout, source, target, say) as monitor:
        yield monitor


@contextmanager
def disk_space_guard(layout: InstanceLayout) -> Iterator[None]:
    """Interrupt the block with InstanceError as soon as a volume is almost full.

    The copy and the WAL that it retains must not stop the running server.
    """
    full = ""

    def give_up(*_: object) -> None:
        raise _VolumeFull(f"{full} is almost full")

    def watch(ended: threading.Event) -> None:
        nonlocal full
        while not ended.wait(PAUSE):
            if full := wal_volume.nearly_full(layout.root):
                os.kill(os.getpid(), signal.SIGUSR2)
                return

    previous = signal.signal(signal.SIGUSR2, give_up)
    try:
        with threads.beside_block(watch, "disk-space"):
            yield
    except _VolumeFull as error:
        raise InstanceError(str(error)) from None
    finally:
        signal.signal(signal.SIGUSR2, previous)


@contextmanager
def _subscribed(layout: InstanceLayout, source: str, target: str, say: Say) -> Iterator[subscriber.Monitor]:
    say("copying the data; the database is available")
    with listening(say):
        position = _copy(layout, source, target)
    place_wal(layout.new)  # now, because it would lengthen the pause
    say("the new version is catching up; the database is available")
    settings = {
        **subscriber.settings(layout, len(publisher.databases(source)), target),
        **_open_to_replicas(layout),
    }
    with subscriber_server(layout, layout.new, as_superuser(layout), settings) as socket:
        conninfo = private_conninfo(layout, socket)
        subscriber.subscribe(conninfo, source, position, int(target))
        _analyze(layout, target, socket)
        schemas.Record(layout, target).take(conninfo)  # for the rollback
        yield subscriber.Monitor(conninfo, source, f"{Path.cwd()}/last_upgrade.log in the primary's pod")


def delete_preparation(layout: InstanceLayout, source: str) -> None:
    """Remove all traces of a preparation, from the volume and from the primary."""
    publisher.withdraw(source)
    delete_new_data(layout)
    schemas.delete_records(layout)
    (layout.directory / PUBLISHED).unlink(missing_ok=True)


def subscriber_server(
    layout: InstanceLayout, data: Path, publisher_at: Mapping[str, str], settings: Mapping[str, str]
) -> AbstractContextManager[str]:
    """Run a private server on ``data`` and yield its socket directory.

    Its subscriptions find the publisher through the libpq variables in ``publisher_at``, which keeps the password out
    of the catalog.
    """
    return private_server(data, layout.bin_dir(major_of(data)), settings, publisher_at, locks_all_tables=True)


def private_conninfo(layout: InstanceLayout, socket: str) -> str:
    """Return the connection string of a private server."""
    return make_conninfo(host=socket, port=PORT, user=layout.superuser.name)


def _open_to_replicas(layout: InstanceLayout) -> Mapping[str, str]:
    """Return the settings that let other pods copy the new server (:mod:`replica_copies`)."""
    postgresql = connection.patroni()["postgresql"]
    rules = layout.directory / "pg_hba.conf"
    rules.write_text(f"local all all trust\nhostssl replication {connection.roles()[-1].name} all md5\n")
    certificate = {name: postgresql["parameters"][name] for name in ("ssl_cert_file", "ssl_key_file")}
    return {
        **certificate,
        "ssl": "on",
        "listen_addresses": postgresql["listen"].rpartition(":")[0].strip("[]"),
        "hba_file": str(rules),
        # The shutdown waits this long for a silent replica, while clients pause.
        "wal_sender_timeout": "20s",
        **WAL_FOR_COPIES,
    }


def as_superuser(layout: InstanceLayout) -> dict[str, str]:
    """Return the libpq variables with which a private server connects to the primary."""
    server = connection.local()
    variables = {"PGHOST": server["host"], "PGPORT": server["port"], "PGUSER": server["user"]}
    return {**layout.environment(), **variables, "PGPASSWORD": server["password"]}


def _copy(layout: InstanceLayout, source: str, target: str) -> str:
    """Copy the primary, recover the copy to the start of the slots, upgrade it, and return that position."""
    server = connection.local()
    replication = connection.roles()[-1]
    environment = {**layout.environment(), "PGPASSWORD": replication.password}
    reached = f"host={server['host']} port={server['port']} user={replication.name}"
    with connected(source, "postgres") as primary:
        primary.execute(MAKE_SLOT, (COPY_SLOT,))
    # The upgraded cluster is created next to the copy, as for a clone of an older version.
    record = schemas.Record(layout, major_of(layout.data))
    copy = Copy(replace(layout, data=layout.new), layout.new, target, examine=record.take)
    program = layout.program(major_of(layout.data), "pg_basebackup")
    command = [program, "--pgdata", str(copy.layout.data), "--dbname", reached]
    basebackup.run([*command, "--slot", COPY_SLOT, "--no-sync"], environment)
    position = publisher.publish(source, holds=True)
    (copy.layout.data / "standby.signal").touch(mode=0o600)
    target_settings = {
        "primary_conninfo": reached,
        "primary_slot_name": COPY_SLOT,
        "recovery_target_lsn": position,
        # A transaction that commits exactly here arrives through its slot.
        "recovery_target_inclusive": "off",
        "recovery_target_action": "promote",
    }
    try:
        with beside_original(copy.layout.data) as log:
            copy.upgrade(target_settings, environment, log)
    except tablespaces.SharedTablespace:
        raise InstanceError(NO_TABLESPACES) from None
    with connected(source, "postgres") as primary:
        primary.execute(DROP_SLOT, (COPY_SLOT,))
    return position


def _analyze(layout: InstanceLayout, target: str, socket: str) -> None:
    """Collect statistics. Without them, the new version would be slow for its first minutes."""
    command = [layout.program(target, "vacuumdb"), "--all", "--analyze-only", "--quiet"]
    analyzed = run(layout, [*command, "--maintenance-db", private_conninfo(layout, socket)])
    if analyzed.returncode:
        logger.warning("vacuumdb --analyze-only: %s", " ".join(log_texts.client_errors(analyzed.stderr.splitlines())))
        layout.unanalyzed.touch()


def clean_up(_: Sequence[str]) -> int:
    """Remove the publications, slots and copy of an abandoned upgrade. Return the exit status."""
    layout = InstanceLayout.configured(connection.patroni())
    with lock.held(layout.directory) as acquired:
        if acquired:
            delete_abandoned(layout)
    return 0


def delete_abandoned(layout: InstanceLayout) -> None:
    """Remove what a logical upgrade has left, unless the previous version still replicates. Needs the lock."""
    if (layout.directory / PUBLISHED).exists() and not (layout.directory / FOLLOWS).exists():
        postmaster.stop(layout.new)
        delete_preparation(layout, sessions.local())
