"""``python -m pgherd_instance.patroni PATRONI_YML``.

Patroni starts PostgreSQL through a new interpreter, which imports this module again. So all imports are deferred.
"""

from __future__ import annotations

import sys
from importlib import import_module

CHANGES = (
    "startup_time",
    "access",
    "archive",
    "bootstrap",
    "configuration_files",
    "dead_server",
    "defaults",
    "failed_start",
    "full_volume",
    "handover",
    "interrupted_rewind",
    "keepalive",
    "leader_key",
    "leader_race",
    "missed_settings",
    "quorum_votes",
    "upgrades",
    "reinitialize",
    "replayed_settings",
    "scheduled_jobs",
    "short_lock",
    "slowness",
    "standby_timeline",
    "termination",
    "wal_summaries",
)
"""Modules of this package that have a function ``install``, in the order of installation."""
WITH_ETCD = ("etcd_errors", "etcd_lock", "etcd_timeouts", "etcd_mismatch", "etcd_requests", "etcd_copies")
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
