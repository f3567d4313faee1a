"""Dashboard for all clusters, with those that need attention first."""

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
    link,
    stat,
    steps,
    style,
    table,
    variable,
    words,
)
from dashboards.volumes import free_ratio

ALL = 'namespace=~"$namespace"'
CLAIMS = f'{ALL}, persistentvolumeclaim=~"pg(data|wal)-.+"'
FREE = free_ratio(ALL, CLAIMS)
# pgdata-acid-shop-0 → acid-shop
FREE_OF_CLUSTER = f'label_replace({FREE}, "postgresql", "$1", "persistentvolumeclaim", "pg(?:data|wal)-(.+)-[0-9]+")'
RUNBOOKS = "https://github.com/pgherd/pgherd/blob/main/docs/runbooks"
"""The chart replaces this with `prometheusRule.runbooks`, as it does in the alerts."""
AWAKE = f"pgherd_cluster_members_wanted{{{ALL}}} > 0"


def each(how: str, expr: str, more: str = "") -> str:
    """Aggregate to one value per cluster, across operator pods."""
    return f"{how} by (namespace, postgresql{more}) ({expr})"


def condition(kind: str) -> str:
    return f'pgherd_cluster_condition{{condition="{kind}", {ALL}}}'


def since(name: str) -> str:
    return f"time() - {each('max', f'pgherd_cluster_{name}_timestamp_seconds{{{ALL}}}')}"


def number(expr: str) -> str:
    """Count the series. The result is 0 instead of empty if there are none."""
    return f"count({expr}) or vector(0)"


COLUMNS: dict[str, tuple[str, Json]] = {
    "Writable": (
        each("min", f"{condition('Ready')} and ignoring (condition) {AWAKE}"),
        {"mappings": words(NO_AND_YES), "custom.cellOptions": {"type": "color-text"}},
    ),
    "_status": (each("max", f"pgherd_cluster_status{{{ALL}}}", ", status"), {}),
    "Members": (each("max", f"pgherd_cluster_members_ready{{{ALL}}}"), {}),
    "Desired": (each("max", f"pgherd_cluster_members_wanted{{{ALL}}}"), {}),
    "Lag": (each("max", f"pgherd_cluster_replica_lag_bytes{{{ALL}}}"), {"unit": "bytes"}),
    "Volume free": (
        f"{each('min', FREE_OF_CLUSTER)} and {each('max', f'pgherd_cluster_status{{{ALL}}}')}",
        {
            "unit": "percentunit",
            "thresholds": FREE_SPACE,
            "custom.cellOptions": {"type": "color-text"},
        },
    ),
    "Not archived for": (since("recoverable_until"), {"unit": "s"}),
    "Newest backup": (since("base_backup"), {"unit": "s"}),
    "Blocked steps": (each("max", f"pgherd_cluster_steps_blocked{{{ALL}}}"), {}),
}
ABOUT_CLUSTERS = """\
Clusters that do not accept writes come first. Members counts ready pods. Click a name for details."""
STATES = {"Running": GOOD, "Creating": "blue", "Updating": "purple", "Invalid": WARNING} | dict.fromkeys(
    ("CreateFailed", "UpdateFailed", "SyncFailed"), BAD
)
WRITTEN = f"clamp_min(deriv(pgherd_cluster_wal_position_bytes{{{ALL}}}[5m]), 0)"
WITHOUT_SPARE = f"pgherd_cluster_members_wanted{{{ALL}}} > 1 and pgherd_cluster_members_ready{{{ALL}}} < 2"
ALERTS = 'ALERTS{alertstate="firing", alertname=~"Postgres.+|Pgherd.+", namespace=~"$namespace|"}'


def fleet() -> Json:
    namespaces = variable("namespace", "Namespace", "label_values(pgherd_cluster_status, namespace)")
    everything = {"text": ["All"], "value": ["$__all"]}
    return dashboard(
        "pgherd-fleet",
        "pgherd / Fleet",
        [(4, _now()), (6, [_alerts()]), (10, [_clusters()]), (8, _health()), (8, _load())],
        variables=[namespaces | {"includeAll": True, "multi": True, "allValue": ".*", "current": everything}],
    )


def _now() -> list[Json]:
    return [
        stat("Clusters", f"count({each('max', f'pgherd_cluster_status{{{ALL}}}')})"),
        stat(
            "Not writable",
            number(each("min", f"{condition('Ready')} == 0 and ignoring (condition) {AWAKE}")),
            thresholds=steps((1, BAD)),
            about="Includes clusters that are being created. Excludes hibernated clusters.",
        ),
        stat(
            "No ready replica",
            number(each("max", WITHOUT_SPARE)),
            thresholds=steps((1, WARNING)),
            about="Clusters that should have a replica but cannot fail over now.",
        ),
        stat("Archiving stalled", number(f"{since('recoverable_until')} > 900"), thresholds=steps((1, BAD))),
        stat("Oldest backup", f"max({since('base_backup')})", unit="s", thresholds=steps((1.5 * DAY, WARNING))),
        stat("Fullest volume, free", f"min({FREE})", unit="percentunit", thresholds=FREE_SPACE),
    ]


def _clusters() -> Json:
    found = table("Clusters", COLUMNS, "Writable", about=ABOUT_CLUSTERS)
    address = "/d/pgherd-cluster?var-datasource=${datasource}&var-namespace=${__data.fields.namespace}"
    page = f"{address}&var-postgresql=${{__value.raw}}&${{__url_time_range}}"
    found["fieldConfig"]["overrides"].append(style("Status", {"custom.width": 120}))
    found["fieldConfig"]["overrides"].append(link("Cluster", "Open this cluster", page))
    return found


def _health() -> list[Json]:
    lags = each("max", f"pgherd_cluster_replica_lag_bytes{{{ALL}}}", ", member")
    states = f"sum by (status) (pgherd_cluster_status{{{ALL}}})"
    return [
        graph("Clusters by state", [(states, "{{status}}")], stacked=True, decimals=0, colors=STATES),
        graph("Slowest replicas", [(f"topk(10, {lags})", "{{member}}")], unit="bytes"),
    ]


def _load() -> list[Json]:
    volumes = [(f"bottomk(10, {FREE})", "{{persistentvolumeclaim}}")]
    written = [(f"topk(10, {each('max', WRITTEN)})", "{{namespace}}/{{postgresql}}")]
    return [
        graph("Fullest volumes, free", volumes, unit="percentunit", max=1),
        graph("Highest WAL rates", written, unit="Bps"),
    ]


def _alerts() -> Json:
    found = table(
        "Firing alerts",
        {
            "_firing": (
                f"max by (severity, alertname, namespace, postgresql, member, persistentvolumeclaim) ({ALERTS})",
                {},
            )
        },
        "Severity",
        about="Needs the chart's alert rules. Click an alert to open its runbook.",
    )
    found["fieldConfig"]["defaults"]["noValue"] = "No alerts"
    # Without this override, that text would also fill every cell whose label is missing.
    empty = {"matcher": {"id": "byType", "options": "string"}, "properties": [{"id": "noValue", "value": ""}]}
    found["fieldConfig"]["overrides"].append(empty)
    found["fieldConfig"]["overrides"].append(link("Alert", "Runbook", f"{RUNBOOKS}/${{__value.raw}}.md"))
    return found
