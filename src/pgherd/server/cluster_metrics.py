"""Metrics of clusters, from one reading of each (:mod:`pgherd.server.cluster_readings`).

Labels are ``namespace`` and ``postgresql``, the names of the resource (a label ``cluster`` would collide with that of
the Kubernetes cluster in most installations). A figure that is not known has no series, rather than a zero.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence

from prometheus_client import Metric
from prometheus_client.metrics_core import CounterMetricFamily, GaugeMetricFamily

from pgherd.controllers.surveys import SEQUENCES, SLOTS
from pgherd.facts.key import Key
from pgherd.facts.poolers import RunningPooler
from pgherd.facts.volumes.volume_kinds import DATA, WAL
from pgherd.server.cluster_readings import Reading, seconds

CLUSTER = ("namespace", "postgresql")


def cluster_families(readings: Sequence[Reading]) -> Iterator[Metric]:
    """All families, one after the other."""
    yield GaugeMetricFamily("pgherd_clusters", "Clusters that this operator manages.", len(readings))
    yield _labelled(
        "pgherd_cluster_status",
        "PostgresClusterStatus of the cluster, as a label; always 1.",
        "status",
        ((reading.key, ((reading.summary, 1.0),)) for reading in readings),
    )
    yield _labelled(
        "pgherd_cluster_condition",
        "1 for True, 0 for False; no series for Unknown.",
        "condition",
        ((reading.key, reading.conditions) for reading in readings),
    )
    yield _labelled(
        "pgherd_cluster_replica_lag_bytes",
        "Replica lag behind the leader, in bytes of WAL.",
        "member",
        ((reading.key, reading.lags.items()) for reading in readings),
    )
    yield _labelled(
        "pgherd_cluster_volume_used_ratio",
        "Used fraction of a member's volume, from 0 to 1. Reported only by pgherd's image.",
        "member",
        ((reading.key, reading.volumes(DATA).items()) for reading in readings),
    )
    yield _labelled(
        "pgherd_cluster_wal_volume_used_ratio",
        "Used fraction of a member's WAL volume, from 0 to 1; no series without spec.walVolume.",
        "member",
        ((reading.key, reading.volumes(WAL).items()) for reading in readings),
    )
    yield _labelled(
        "pgherd_cluster_held_up_sessions",
        "Most sessions delayed beyond the usual in the current incident, by its cause. The cause None is always 0.",
        "cause",
        ((reading.key, reading.held_up.items()) for reading in readings),
    )
    yield _labelled(
        "pgherd_cluster_unread_seconds",
        "Time for which the slots or the sequences could not all be read; 0 if they could.",
        "kind",
        ((reading.key, reading.unread) for reading in readings),
    )
    yield _labelled(
        "pgherd_cluster_template_age_seconds",
        "Age of the data that new branches of a template get; no series before its first refresh.",
        "template",
        ((reading.key, reading.template_ages) for reading in readings),
    )
    for name, help_, count in _POOLERS:
        yield _labelled(
            name,
            help_,
            "pooler",
            ((reading.key, [(pooler.name, count(pooler)) for pooler in reading.poolers]) for reading in readings),
        )
    yield _problems(readings)
    yield _pauses(readings)
    for name, help_, value in _FIGURES:
        yield _figure(name, help_, readings, value)


def _problems(readings: Sequence[Reading]) -> Metric:
    problems = GaugeMetricFamily(
        "pgherd_cluster_problem_timestamp_seconds",
        "Time since which a condition has been bad or Unknown.",
        labels=(*CLUSTER, "condition", "status", "reason"),
    )
    for reading in readings:
        for labels, since in reading.problems:
            problems.add_metric((*reading.key, *labels), since)
    return problems


def _pauses(readings: Sequence[Reading]) -> Metric:
    pauses = CounterMetricFamily(
        "pgherd_cluster_write_pause_seconds",
        "Measured time without writes during planned steps, by the cause of the step.",
        labels=(*CLUSTER, "cause"),
    )
    for reading in readings:
        for cause, paused in reading.pauses.items():
            pauses.add_metric((*reading.key, cause), paused)
    return pauses


_POOLERS: tuple[tuple[str, str, Callable[[RunningPooler], int]], ...] = (
    ("pgherd_cluster_pooler_pods_ready", "Pods of a connection pooler that are ready.", lambda pooler: pooler.ready),
    (
        "pgherd_cluster_pooler_pods_wanted",
        "Desired number of pods of a connection pooler.",
        lambda pooler: pooler.desired,
    ),
)
_FIGURES: tuple[tuple[str, str, Callable[[Reading], float | None]], ...] = (
    ("pgherd_cluster_generation", "Generation of the resource.", lambda reading: reading.generation),
    (
        "pgherd_cluster_observed_generation",
        "Generation that the status describes.",
        lambda reading: reading.observed_generation,
    ),
    (
        "pgherd_cluster_unobserved",
        "1 until this operator has read the cluster, and while it cannot update the status; otherwise no series.",
        lambda reading: reading.unobserved or None,
    ),
    (
        "pgherd_cluster_deleting",
        "1 while the cluster or its namespace is being deleted; otherwise no series.",
        lambda reading: reading.deleting or None,
    ),
    (
        "pgherd_cluster_deleted_claims",
        "Deleted claims whose volumes exist only as long as their pods; no series if there is none.",
        lambda reading: reading.found.deleted_claims or None,
    ),
    ("pgherd_cluster_members", "Database pods.", lambda reading: reading.members),
    ("pgherd_cluster_members_ready", "Database pods that are ready.", lambda reading: reading.ready),
    ("pgherd_cluster_members_wanted", "Desired number of database pods.", lambda reading: reading.desired),
    (
        "pgherd_cluster_restorable_since_timestamp_seconds",
        "Earliest restorable point in time. The condition BackedUp lists later gaps.",
        lambda reading: seconds(reading.archive.since) if reading.archive else None,
    ),
    (
        "pgherd_cluster_recoverable_until_timestamp_seconds",
        "Latest restorable point in time: now, unless WAL archiving fails.",
        lambda reading: reading.recoverable_until,
    ),
    (
        "pgherd_cluster_copy_recoverable_until_timestamp_seconds",
        "Latest point in time that spec.backup.copy can restore: now, unless the copy lags.",
        lambda reading: reading.copy_recoverable_until,
    ),
    (
        "pgherd_cluster_base_backup_timestamp_seconds",
        "End of the newest base backup.",
        lambda reading: seconds(reading.archive.backup) if reading.archive else None,
    ),
    (
        "pgherd_cluster_backup_proved_timestamp_seconds",
        "Time of the last successful test restore of the newest base backup.",
        lambda reading: seconds(reading.proved),
    ),
    (
        "pgherd_cluster_standby_data_age_seconds",
        "Age of a standby cluster's data: 0 while it keeps up with its source or archive, NaN if unknown.",
        lambda reading: reading.standby_data_age,
    ),
    (
        "pgherd_cluster_timeline",
        "Timeline of the leader. Each promotion starts a new one.",
        lambda reading: reading.timeline,
    ),
    (
        "pgherd_cluster_wal_position_bytes",
        "WAL position of the leader. Its rate is the cluster's write rate.",
        lambda reading: reading.position,
    ),
    (
        "pgherd_cluster_transaction_id_age",
        "Age of the oldest unfrozen transaction ID. PostgreSQL refuses writes at two billion.",
        lambda reading: reading.found.transaction_id_age,
    ),
    (
        "pgherd_cluster_sequence_used_ratio",
        "Highest used fraction of the range of a sequence, or of a column that it feeds.",
        lambda reading: reading.figure(SEQUENCES),
    ),
    (
        "pgherd_cluster_stalled_slot_bytes",
        "Most WAL that a replication slot keeps for a consumer that has stalled or is gone.",
        lambda reading: reading.figure(SLOTS),
    ),
    (
        "pgherd_cluster_certificate_expiry_timestamp_seconds",
        "Earliest expiry of the server's certificate and of its CAs.",
        lambda reading: reading.found.certificate_ends,
    ),
    (
        "pgherd_cluster_steps_pending",
        "Steps that the last pass planned and did not carry out.",
        lambda reading: reading.standing.pending if reading.standing else None,
    ),
    (
        "pgherd_cluster_steps_blocked",
        "Number of blocked changes. The condition Progressing gives the reason.",
        lambda reading: reading.standing.blocked if reading.standing else None,
    ),
    (
        "pgherd_cluster_last_success_timestamp_seconds",
        "End of the last pass without a failure.",
        lambda reading: (reading.standing.succeeded_at or None) if reading.standing else None,
    ),
)


def _figure(name: str, help_: str, readings: Sequence[Reading], value: Callable[[Reading], float | None]) -> Metric:
    family = GaugeMetricFamily(name, help_, labels=CLUSTER)
    for reading in readings:
        figure = value(reading)
        if figure is not None:
            family.add_metric(reading.key, figure)
    return family


def _labelled(name: str, help_: str, label: str, rows: Iterable[tuple[Key, Iterable[tuple[str, float]]]]) -> Metric:
    family = GaugeMetricFamily(name, help_, labels=(*CLUSTER, label))
    for key, values in rows:
        for word, value in values:
            family.add_metric((*key, word), value)
    return family
