"""One cluster: does it serve, would it survive a failure now, and since when is something else than usual?"""

from __future__ import annotations

from dashboards.panels import (
    BAD,
    DAY,
    GOOD,
    NO_AND_YES,
    ROOM,
    WARNING,
    Json,
    dashboard,
    graph,
    mark,
    stat,
    states,
    steps,
    variable,
    words,
)

THIS = 'namespace="$namespace", postgresql="$postgresql"'
PODS = 'namespace="$namespace", pod=~"$postgresql-[0-9]+"'
CONTAINER = f'{PODS}, container="postgres"'
CLAIMS = 'namespace="$namespace", persistentvolumeclaim=~"pgdata-$postgresql-[0-9]+"'
FREE = f"kubelet_volume_stats_available_bytes{{{CLAIMS}}}"
EXPORTER = "Needs postgres_exporter beside PostgreSQL (docs/monitoring.md)."


def own(name: str, more: str = "") -> str:
    """A figure of the cluster, whichever operator told it."""
    by = f" by ({more})" if more else ""
    return f"max{by} (pgherd_cluster_{name}{{{THIS}}})"


def condition(kind: str) -> str:
    return f'max (pgherd_cluster_condition{{condition="{kind}", {THIS}}})'


def since(name: str) -> str:
    return f"time() - {own(f'{name}_timestamp_seconds')}"


def cluster() -> Json:
    return dashboard(
        "pgherd-cluster",
        "pgherd / Cluster",
        [
            (3, _now()),
            (3, _reserves()),
            (6, [_conditions()]),
            (8, _replication()),
            (8, _volumes()),
            (8, _load()),
            (8, _sessions()),
        ],
        variables=[
            variable("namespace", "Namespace", "label_values(pgherd_cluster_status, namespace)"),
            variable(
                "postgresql", "Cluster", 'label_values(pgherd_cluster_status{namespace="$namespace"}, postgresql)'
            ),
        ],
        annotations=[
            mark(
                "Another leader",
                f"changes({own('timeline')}[2m:30s]) > 0",
                "Another member leads. pgherd history $postgresql says why.",
                "purple",
            ),
            mark(
                "Manifest changed",
                f"changes({own('generation')}[2m:30s]) > 0",
                "pgherd history $postgresql says what changed.",
                "blue",
            ),
        ],
    )


def _now() -> list[Json]:
    return [
        stat("Takes writes", condition("Ready"), 6, mappings=words(NO_AND_YES)),
        stat(
            "Members ready",
            own("members_ready"),
            6,
            thresholds=steps((1, WARNING), (2, GOOD), below=BAD),
            about="With one alone nobody takes over when it fails.",
        ),
        stat("Not archived for", since("recoverable_until"), 6, unit="s", thresholds=steps((900, BAD))),
        stat("Newest backup", since("base_backup"), 6, unit="s", thresholds=steps((1.5 * DAY, WARNING))),
    ]


def _reserves() -> list[Json]:
    return [
        stat(
            "Restorable for",
            since("restorable_since"),
            6,
            unit="s",
            about="Every moment since then can be had back: pgherd restore $postgresql --at TIME.",
        ),
        stat(
            "Fullest volume, free",
            f"min({FREE} / kubelet_volume_stats_capacity_bytes{{{CLAIMS}}})",
            6,
            unit="percentunit",
            thresholds=ROOM,
        ),
        stat(
            "Transaction ids used",
            f"{own('transaction_id_age')} / 2^31",
            6,
            unit="percentunit",
            decimals=0,
            thresholds=steps((0.25, WARNING), (0.55, BAD)),
            about="At the end PostgreSQL takes no writes.",
        ),
        stat(
            "Certificate expires in",
            f"{own('certificate_expiry_timestamp_seconds')} - time()",
            6,
            unit="s",
            thresholds=steps((7 * DAY, GOOD), below=BAD),
            noValue="self-signed",
            about="Of the certificate that the manifest names. Those that pods sign themselves last ten years.",
        ),
    ]


def _conditions() -> Json:
    """Bad news is red in each band, so Degraded and Paused are turned round."""
    good = [(condition(kind), name) for kind, name in (("Ready", "takes writes"), ("Archiving", "archives"))]
    good += [
        (condition(kind), name) for kind, name in (("BackedUp", "has backups"), ("ConfigurationValid", "manifest"))
    ]
    bad = [(f"1 - {condition(kind)}", name) for kind, name in (("Degraded", "complete"), ("Paused", "fails over"))]
    return states("What was well", [good[0], *bad, *good[1:]], NO_AND_YES)


def _replication() -> list[Json]:
    return [
        graph(
            "Written",
            [(f"clamp_min(deriv({own('wal_position_bytes')}[5m:30s]), 0)", "WAL")],
            unit="Bps",
            about="By the primary, in bytes of WAL.",
        ),
        graph("Behind the primary", [(own("replica_lag_bytes", "member"), "{{member}}")], unit="bytes"),
    ]


def _volumes() -> list[Json]:
    return [
        graph(
            "Free on the volumes",
            [
                (f"max by (persistentvolumeclaim) ({FREE})", "{{persistentvolumeclaim}}"),
                (
                    f"clamp_min(min(predict_linear({FREE}[3h], 6 * 3600)), 0)",
                    "the fullest in six hours, if it goes on like this",
                ),
            ],
            unit="bytes",
        ),
        graph(
            "Without writes while something planned was done",
            [(f"sum by (cause) (increase(pgherd_cluster_write_pause_seconds_total{{{THIS}}}[10m]))", "{{cause}}")],
            unit="s",
            about="Measured by writing. Failures are not in it: see the band above.",
        ),
    ]


def _load() -> list[Json]:
    return [
        graph("CPU cores", [(f"sum by (pod) (rate(container_cpu_usage_seconds_total{{{CONTAINER}}}[5m]))", "{{pod}}")]),
        graph(
            "Memory", [(f"sum by (pod) (container_memory_working_set_bytes{{{CONTAINER}}})", "{{pod}}")], unit="bytes"
        ),
    ]


def _sessions() -> list[Json]:
    return [
        graph(
            "Connections",
            [
                (f"sum by (pod) (pg_stat_activity_count{{{PODS}}})", "{{pod}}"),
                (f"min(pg_settings_max_connections{{{PODS}}})", "max_connections"),
            ],
            8,
            about=EXPORTER,
        ),
        graph(
            "Transactions",
            [(f"sum by (pod) (rate(pg_stat_database_xact_commit{{{PODS}}}[5m]))", "{{pod}}")],
            8,
            unit="ops",
            about=EXPORTER,
        ),
        graph(
            "Pods of the connection poolers",
            [(own("pooler_pods_ready", "pooler"), "{{pooler}}")],
            8,
            decimals=0,
        ),
    ]
