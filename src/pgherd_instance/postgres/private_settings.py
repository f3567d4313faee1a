"""The parameters of every private server: the cluster's libraries and limits, without anything that reaches outside.

A private server ignores the configuration files of its data, which may refer to another machine. It gets the settings
without which the data cannot be replayed, read or written.

Invariant: it runs no background worker of an extension. Such a worker would act as the source does, for example run its
jobs or take changes from its slots.
"""

from __future__ import annotations

import os
import re
import subprocess
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from mmap import ACCESS_READ, mmap
from pathlib import Path

from pgarchive.system.durability import has_syncfs
from pgherd_instance.config import defaults, extension_images
from pgherd_instance.config.defaults import library_names
from pgherd_instance.postgres import connection
from pgherd_instance.postgres.data_directory import LIMITS
from pgherd_instance.postgres.upgrade_cost import Counts
from pgherd_instance.system import supervision
from pgherd_instance.system.paths import Paths
from pgherd_instance.system.volume import major_of

PORT = "5432"
"""Part of the socket's name, regardless of ``PGPORT``."""
PRELOADED, LOCKS = "shared_preload_libraries", "max_locks_per_transaction"
USUAL_LOCKS, MOST_LOCKS = 64, 1024
"""Patroni's default, and a limit for the memory of a server that shares its pod."""
USUAL_CONNECTIONS, MOST_PROCESSES = 100, 100_000
SYNCFS_SINCE = 14
"""The first version that can flush its data with one call, instead of one for each file."""
ORIGINS = "1000"
"""Number of replication origins. Recovery needs one for each subscription of the source, and fails otherwise."""
NO_WORKERS = {"max_worker_processes": "0", "max_logical_replication_workers": "0"}
"""Settings that keep subscriptions and the schedulers of all extensions from running."""
APART = {**NO_WORKERS, "archive_mode": "off", "logging_collector": "off", "log_destination": "stderr", "ssl": "off"}
"""The part that the servers of ``pg_upgrade`` also need. They read the rest from their configuration files."""
_PRIVATE = {
    **APART,
    "listen_addresses": "",
    "port": PORT,
    "huge_pages": "try",
    # With hot standby off, the server may allow fewer connections and locks than the source.
    "hot_standby": "off",
    # It would save our statements, including those that set passwords, where the cluster's users can read them.
    "pg_stat_statements.track": "none",
}
_OF_IMAGES = frozenset({*defaults.PRELOADED, "pg_mon"})
_CONFIGURATION_FILES = ("postgresql.base.conf", "postgresql.conf", "postgresql.auto.conf")


def parameters(
    data: Path, programs: Path, libraries: Iterable[str], own: Mapping[str, str], *, locks_all_tables: bool = False
) -> dict[str, str]:
    """Return the parameters of a private server on ``data``. The caller's ``own`` override all others.

    ``libraries`` are one of :meth:`Libraries.choices`. If ``own`` allows workers, for subscriptions, the libraries that
    would start their own are left out. ``locks_all_tables`` makes room for a transaction that locks a whole database.
    """
    major, recorded = int(major_of(data) or 0), control_settings(data, programs)
    files = [data, *_cluster_data()]
    locks = [recorded.get(LOCKS, ""), *(_configured(directory, LOCKS) for directory in files)]
    # With this parameter off, a server discards the times of all earlier commits.
    times = [recorded.get("track_commit_timestamp", ""), *(_configured(one, "track_commit_timestamp") for one in files)]
    # The server fails with too few. pg_resetwal forgets the limit, but keeps the transactions.
    prepared = [int(recorded.get("max_prepared_transactions", 0)), len([*data.glob("pg_twophase/*")])]
    chosen = {
        LOCKS: str(min(max([USUAL_LOCKS, *(int(one) for one in locks if one.isdecimal())]), MOST_LOCKS)),
        "max_prepared_transactions": str(max(prepared)),
        "track_commit_timestamp": "on" if {"on", "true", "True"} & set(times) else "off",
        "wal_level": "logical" if recorded.get("wal_level") == "logical" else "replica",
        "max_active_replication_origins" if major >= 18 else "max_replication_slots": ORIGINS,
        **({"recovery_init_sync_method": "syncfs"} if major >= SYNCFS_SINCE and has_syncfs(data) else {}),
        **_PRIVATE,
        **own,
    }
    if int(chosen["max_worker_processes"]):
        libraries = [name for name in libraries if not starts_workers(name, programs)]
    if locks_all_tables:
        chosen |= room_for_locks(data, int(chosen[LOCKS]), int(chosen.get("max_connections", USUAL_CONNECTIONS)))
    return {PRELOADED: ",".join(libraries), **chosen}


def room_for_locks(data: Path, each: int, connections: int = 0, databases: int = 1) -> dict[str, str]:
    """Return the parameter with which a server can lock all tables of its largest ``databases``; none if it can anyway.

    The lock table has ``each`` entries for each possible process, so this allows more autovacuum workers. Unlike
    ``max_locks_per_transaction``, their number is not recorded in the WAL, where it would stop the replicas.
    """
    lacking = sum(Counts.of(data).relations[-databases:]) // each - connections
    name = "autovacuum_worker_slots" if int(major_of(data)) >= 18 else "autovacuum_max_workers"
    return {name: str(min(16 + lacking, MOST_PROCESSES))} if lacking > 0 else {}


def control_settings(data: Path, programs: Path) -> dict[str, str]:
    """Return the :data:`LIMITS` with which ``data`` last ran; none if its control file is unreadable."""
    command = [str(programs / "pg_controldata"), str(data)]
    answer = subprocess.run(command, env={**os.environ, "LC_ALL": "C"}, capture_output=True, check=False)
    lines = dict(re.findall(r"(?m)^(.*setting): +(\S+)$", answer.stdout.decode(errors="replace")))
    return {name: lines[noted] for name, noted in LIMITS.items() if noted in lines}


@dataclass(frozen=True)
class Libraries:
    """The preloaded libraries that some data ran with, and those that this pod's cluster has today.

    Recovery needs both: a library may have been added since the backup, or removed.
    """

    of_data: Sequence[str]
    of_cluster: Sequence[str]

    @classmethod
    def of(cls, data: Path) -> Libraries:
        # The pod of a proof has no patroni.yml.
        declared = (name for one in extension_images.declared(os.environ, Paths()) for name in one.preload)
        patroni = connection.patroni() if supervision.patroni_file().exists() else {}
        written = patroni.get("postgresql", {}).get("parameters", {}).get(PRELOADED, "")
        running = (_configured(directory, PRELOADED) for directory in _cluster_data())
        return cls(_names(_configured(data, PRELOADED)), _names(written, *running, *declared))

    def choices(self, programs: Path) -> list[list[str]]:
        """Return the lists to try, the most complete first. A broken library that is unused must not stop a restore."""
        lists = ((*self.of_data, *self.of_cluster), self.of_cluster, self.of_data, ())
        return [list(names) for names in dict.fromkeys(tuple(installed(programs, *one)) for one in lists)]

    def lacking(self, programs: Path) -> list[str]:
        """Return the libraries that are not installed, except for defaults that only some images have."""
        named = _names(*self.of_data, *self.of_cluster)
        return [name for name in named if name not in _OF_IMAGES and not _is_installed(name, programs)]

    @property
    def dropped(self) -> list[str]:
        """The libraries that the user chose for the data, and that the cluster does not preload."""
        return [name for name in self.of_data if name not in self.of_cluster and name not in _OF_IMAGES]


def installed(programs: Path, *settings: str) -> list[str]:
    """Return the libraries in these values of ``shared_preload_libraries`` that the installation has."""
    return [name for name in _names(*settings) if _is_installed(name, programs)]


def starts_workers(library: str, programs: Path) -> bool:
    """True if preloading this installed library can start a background worker."""
    with _file(library, programs).open("rb") as file, mmap(file.fileno(), 0, access=ACCESS_READ) as content:
        # A library names each function of the server that it calls.
        return content.find(b"RegisterBackgroundWorker\0") >= 0


def _names(*settings: str) -> list[str]:
    names = (name for setting in settings for name in library_names(setting))
    return list(dict.fromkeys(name.removeprefix("$libdir/").removesuffix(".so") for name in names))


def _is_installed(name: str, programs: Path) -> bool:
    file = _file(name, programs)
    return file.is_file() and file.stat().st_size > 0


def _file(name: str, programs: Path) -> Path:
    """Debian keeps the libraries in ``lib``, other builds in ``lib/postgresql``. ``name`` may be an absolute path."""
    lib = programs.resolve().parent / "lib"
    nested = lib / "postgresql" / f"{name}.so"
    return nested if nested.exists() else lib / f"{name}.so"


def _cluster_data() -> list[Path]:
    """Return the data directory of this pod's member, if the pod is one."""
    return [connection.data()] if supervision.patroni_file().exists() else []


def _configured(data: Path, name: str) -> str:
    """Return a parameter's value in the files of ``data``. ``postgres -C`` would fail on any other invalid line."""
    values = [""]
    for file in (data / one for one in _CONFIGURATION_FILES):
        text = file.read_text(errors="replace") if file.exists() else ""
        values += map("".join, re.findall(rf"(?mi)^[ \t]*{name}\b[ \t]*=?[ \t]*(?:'([^'\n]*)'|([^\s#]+))", text))
    return values[-1]
