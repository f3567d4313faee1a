"""Imports Patroni into the test process, and restores the umask that ``patroni.file_perm`` changes on import."""

from __future__ import annotations

import os

from patroni.file_perm import pg_perm
from patroni.postgresql.postmaster import PostmasterProcess, pg_ctl_start
from patroni.watchdog import Watchdog
from patroni.watchdog.base import WatchdogConfig

from pgherd_instance.patroni.features.keepalive import Supervisor
from pgherd_instance.patroni.fixes import wal_summaries

os.umask(pg_perm.orig_umask)

__all__ = ["PostmasterProcess", "Supervisor", "Watchdog", "WatchdogConfig", "pg_ctl_start", "wal_summaries"]
