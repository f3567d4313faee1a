"""Finds the preparations of an upgrade or a restore: jobs, second directories, and objects in the database."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform

JOB = "-m pgherd_instance job"
SCRATCH = ("data_new", "data_standby")
IN_DATABASE = """
SELECT array(
    SELECT 'the slot ' || slot_name FROM pg_replication_slots WHERE slot_name !~ '^acid_'
    UNION ALL SELECT 'the publication ' || pubname FROM pg_publication
    UNION ALL SELECT 'the event trigger ' || evtname FROM pg_event_trigger
)"""


def preparations(place: Platform, cluster: Cluster, ask: Callable[[str], Any]) -> set[str]:
    """Describe each. Compare that with an earlier result, because a manifest can declare such objects.

    ``ask`` runs a query in the application's database.
    """
    found = set(ask(IN_DATABASE))
    for member in cluster.pods():
        found |= {f"{name} in {member}" for name in SCRATCH if (place.volume(member) / "pgroot" / name).exists()}
        found |= {f"a job in {member}" for line in place.pids(member).values() if JOB in line}
    return found


def has_sound_slots(clusters: Sequence[Cluster]) -> bool:
    """True unless a leader of a pair has an unused slot besides those of members, or lacks the stream that it needs."""
    unused = r"SELECT FROM pg_replication_slots WHERE NOT active AND slot_name !~ '_\d+$'"
    is_served = "NOT pg_is_in_recovery() OR EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming')"
    return len(clusters) < 2 or all(one.ask(f"SELECT NOT EXISTS ({unused}) AND ({is_served})") for one in clusters)
