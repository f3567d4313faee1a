"""``python -m pgherd_instance.patroni PATRONI_YML``.

Patroni starts PostgreSQL through a new interpreter, which imports this module again. So all imports are deferred.
"""

from __future__ import annotations

import sys
from importlib import import_module

CHANGES = (
    "startup_time",
    "features.access",
    "features.archive",
    "fixes.bootstrap",
    "fixes.configuration_files",
    "features.dead_server",
    "features.defaults",
    "features.failed_start",
    "features.full_volume",
    "features.handover",
    "fixes.interrupted_rewind",
    "features.keepalive",
    "features.leader_key",
    "fixes.leader_race",
    "fixes.missed_settings",
    "fixes.quorum_votes",
    "features.upgrades",
    "features.reinitialize",
    "fixes.replayed_settings",
    "features.scheduled_jobs",
    "features.short_lock",
    "features.slowness",
    "fixes.standby_timeline",
    "fixes.termination",
    "fixes.wal_summaries",
)
"""Modules of this package that have a function ``install``, in the order of installation."""
WITH_ETCD = (
    "features.etcd_errors",
    "fixes.etcd_lock",
    "fixes.etcd_timeouts",
    "features.etcd_mismatch",
    "features.etcd_requests",
    "features.etcd_copies",
)
"""These follow if the store is etcd."""


def main() -> int:
    """Run Patroni with our patches."""
    from pgherd_instance.system import imports

    with imports.fast():
        from patroni.__main__ import main as patroni

        from pgherd_instance.config.dcs import uses_etcd
        from pgherd_instance.postgres import connection

        for change in (*CHANGES, *(WITH_ETCD if uses_etcd(connection.patroni()) else ())):
            import_module(f"pgherd_instance.patroni.{change}").install()
    return int(patroni() or 0)


if __name__ == "__main__":
    sys.exit(main())
