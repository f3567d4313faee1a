"""Dashboard for one cluster: availability, backups, replication and load."""

from __future__ import annotations

from dashboards.panels import (
    BAD,
    DAY,
    FREE_SPACE,
    GOOD,
    NO_AND_YES,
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
from dashboards.volumes import free_ratio

THIS = 'namespace="$namespace", postgresql="$postgresql"'
PODS = 'namespace="$namespace", pod=~"$postgresql-[0-9]+"'
CONTAINER = f'{PODS}, container="postgres"'
CLAIMS = 'namespace="$namespace", persistentvolumeclaim=~"pg(data|wal)-$postgresql-[0-9]+"'
FREE = free_ratio(THIS, CLAIMS)
POOLERS = 'namespace="$namespace", pod=~"$postgresql-(pooler-.+|[0-9]+)"'
FROM_PODS = "Needs the chart value podMonitors.enabled (docs/monitoring.md)."


def own(name: str, more: str = "") -> str:
    """Select a metric of the cluster, from any operator pod."""
    by = f" by ({more})" if more else ""
    return f"max{by} (pgherd_cluster_{name}{{{THIS}}})"


def condition(kind: str) -> str:
    return f'max (pgherd_cluster_condition{{condition="{kind}", {THIS}}})'


def per_pod(expression: str) -> str:
    """Add up a pod's series. A pod that also has postgres_exporter is counted once."""
    return f"max by (pod) (sum by (pod, instance) ({expression}))"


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
            (8, _waits()),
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
                "Leader changed",
                f"changes({own('timeline')}[2m:30s]) > 0",
                "The leader changed. For the reason, run pgherd history $postgresql.",
                "purple",
            ),
            mark(
                "Manifest changed",
                f"changes({own('generation')}[2m:30s]) > 0",
                "For details, run pgherd history $postgresql.",
                "blue",
            ),
        ],
    )


def _now() -> list[Json]:
    return [
        stat("Writable", condition("Ready"), 6, mappings=words(NO_AND_YES)),
        stat(
            "Members ready",
            own("members_ready"),
            6,
            thresholds=steps((1, WARNING), (2, GOOD), below=BAD),
            about="Failover needs at least two ready members.",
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
            about="Length of the recovery window. To restore: pgherd restore $postgresql --at TIME.",
        ),
        stat(
            "Fullest volume, free",
            f"min({FREE})",
            6,
            unit="percentunit",
            thresholds=FREE_SPACE,
        ),
        stat(
            "Transaction IDs used",
            f"{own('transaction_id_age')} / 2^31",
            6,
            unit="percentunit",
            decimals=0,
            thresholds=steps((0.25, WARNING), (0.55, BAD)),
            about="At 100%, PostgreSQL rejects writes.",
        ),
        stat(
            "Certificate expires in",
            f"{own('certificate_expiry_timestamp_seconds')} - time()",
            6,
            unit="s",
            thresholds=steps((7 * DAY, GOOD), below=BAD),
            noValue="self-signed",
            about="Applies to the certificate in spec.tls. Self-signed certificates are valid for ten years.",
        ),
    ]


def _conditions() -> Json:
    """Invert Degraded and Paused, so that red means a problem in every band."""
    good = [(condition(kind), name) for kind, name in (("Ready", "writable"), ("Archiving", "archiving"))]
    good += [
        (condition(kind), name)
        for kind, name in (("BackedUp", "has backups"), ("ConfigurationValid", "valid manifest"))
    ]
    bad = [(f"1 - {condition(kind)}", name) for kind, name in (("Degraded", "healthy"), ("Paused", "failover on"))]
    return states("Conditions", [good[0], *bad, *good[1:]], NO_AND_YES)


def _waits() -> list[Json]:
    return [
        graph("Sessions by wait", [(f"sum by (wait) (pgherd_sessions{{{PODS}}})", "{{wait}}")], 8, about=FROM_PODS),
        graph(
            "Delayed sessions",
            [(own("held_up_sessions", "cause"), "{{cause}}")],
            8,
            about="For the evidence and the fix, run pgherd slow $postgresql.",
        ),
        graph(
            "Clients waiting in poolers",
            [(per_pod(f"pgbouncer_pools_client_waiting_connections{{{POOLERS}}}"), "{{pod}}")],
            8,
            about=FROM_PODS,
        ),
    ]


def _replication() -> list[Json]:
    return [
        graph(
            "WAL rate",
            [(f"clamp_min(deriv({own('wal_position_bytes')}[5m:30s]), 0)", "WAL")],
            unit="Bps",
            about="WAL written by the primary.",
        ),
        graph("Replica lag", [(own("replica_lag_bytes", "member"), "{{member}}")], unit="bytes"),
    ]


def _volumes() -> list[Json]:
    return [
        graph(
            "Free disk space",
            [
                (FREE, "{{persistentvolumeclaim}}"),
                (
                    f"clamp_min(min(predict_linear({FREE}[3h:30s], 6 * 3600)), 0)",
                    "fullest volume, predicted in six hours",
                ),
            ],
            unit="percentunit",
            max=1,
        ),
        graph(
            "Planned write pauses",
            [(f"sum by (cause) (increase(pgherd_cluster_write_pause_seconds_total{{{THIS}}}[10m]))", "{{cause}}")],
            unit="s",
            about="Measured with test writes. For unplanned outages, see Conditions.",
        ),
    ]


def _load() -> list[Json]:
    cores = _usage(f"rate(container_cpu_usage_seconds_total{{{CONTAINER}}}[5m])", "pgherd_sessions_cpu_cores")
    memory = _usage(f"container_memory_working_set_bytes{{{CONTAINER}}}", "pgherd_sessions_memory_bytes")
    about = "The whole container if Prometheus scrapes cAdvisor, otherwise only the sessions."
    return [
        graph("CPU cores", [(cores, "{{pod}}")], about=about),
        graph("Memory", [(memory, "{{pod}}")], unit="bytes", about=about),
    ]


def _usage(of_container: str, of_sessions: str) -> str:
    sessions = f'label_replace({of_sessions}{{{PODS}}}, "pod", "sessions of $1", "pod", "(.+)")'
    return f"sum by (pod) ({of_container} or on (namespace) {sessions})"


def _sessions() -> list[Json]:
    return [
        graph(
            "Connections",
            [
                (per_pod(f"pg_stat_activity_count{{{PODS}}}"), "{{pod}}"),
                (f"min(pg_settings_max_connections{{{PODS}}})", "max_connections"),
            ],
            8,
            about=FROM_PODS,
        ),
        graph(
            "Transactions",
            [(per_pod(f"rate(pg_stat_database_xact_commit{{{PODS}}}[5m])"), "{{pod}}")],
            8,
            unit="ops",
            about=FROM_PODS,
        ),
        graph(
            "Ready pooler pods",
            [(own("pooler_pods_ready", "pooler"), "{{pooler}}")],
            8,
            decimals=0,
        ),
    ]
