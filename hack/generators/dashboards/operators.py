"""Dashboard for the operator: leadership, queue, errors and resource use."""

from __future__ import annotations

from dashboards.panels import BAD, GOOD, WARNING, Json, dashboard, graph, stat, steps, variable, words

OWN = 'job=~"$job"'


def operators() -> Json:
    return dashboard(
        "pgherd-operator",
        "pgherd / Operator",
        [(4, _now()), (8, _work()), (8, _steps()), (8, _surroundings()), (8, _process())],
        variables=[
            variable("job", "Operator", "label_values(pgherd_leader, job)")
            | {"includeAll": True, "allValue": ".*", "current": {"text": "All", "value": "$__all"}}
        ],
    )


def _now() -> list[Json]:
    quiet = f"max(pgherd_cache_silent_seconds{{{OWN}}})"
    return [
        stat(
            "Leaders",
            f"sum(pgherd_leader{{{OWN}}}) or vector(0)",
            thresholds=steps((1, GOOD), (2, WARNING), below=BAD),
            about="Each installation should have exactly one leader.",
        ),
        stat(
            "Configuration",
            f"max(pgherd_configuration_refused{{{OWN}}})",
            mappings=words({"0": ("valid", GOOD), "1": ("rejected", BAD)}),
            about="If it is rejected, the last valid configuration applies. The log has the errors.",
        ),
        stat("Clusters", f"sum(pgherd_clusters{{{OWN}}})"),
        stat(
            "Longest queue wait",
            f"max(pgherd_queue_oldest_waiting_seconds{{{OWN}}})",
            unit="s",
            thresholds=steps((60, WARNING), (300, BAD)),
        ),
        stat(
            "API silent for",
            quiet,
            unit="s",
            thresholds=steps((120, WARNING), (300, BAD)),
            about="Watches normally receive an event or a bookmark every minute.",
        ),
        _version(),
    ]


def _version() -> Json:
    """Show the version. It is a label, so the panel shows the name of the series instead of its value."""
    panel = stat("Version", f"max by (version) (pgherd_build_info{{{OWN}}})")
    panel["targets"][0]["legendFormat"] = "{{version}}"
    panel["options"] |= {"textMode": "name", "colorMode": "none"}
    return panel


def _work() -> list[Json]:
    bucket = f"sum by (le) (rate(pgherd_pass_duration_seconds_bucket{{{OWN}}}[5m]))"
    return [
        graph(
            "Reconciliations",
            [(f"sum by (outcome) (rate(pgherd_passes_total{{{OWN}}}[5m])) > 0", "{{outcome}}")],
            8,
            unit="ops",
            stacked=True,
            colors={"unchanged": GOOD, "changed": "blue", "failed": WARNING, "unexpected": BAD},
            about="failed: will be retried. unexpected: a bug, with its traceback in the log.",
        ),
        graph(
            "Reconciliation time",
            [(f"histogram_quantile({part}, {bucket})", name) for part, name in ((0.5, "median"), (0.99, "p99"))],
            8,
            unit="s",
            about="Estimated from histogram buckets.",
        ),
        graph(
            "Queue",
            [
                (f"sum(pgherd_queue_depth{{{OWN}}})", "waiting"),
                (f"sum(pgherd_queue_busy{{{OWN}}})", "in progress"),
            ],
            8,
            decimals=0,
        ),
    ]


def _steps() -> list[Json]:
    return [
        graph(
            f"Steps that {outcome}",
            [(f'sum by (step) (increase(pgherd_steps_total{{outcome="{label}", {OWN}}}[5m])) > 0', "{{step}}")],
            about="Count per five minutes.",
            noValue="None",
        )
        for label, outcome in (("done", "succeeded"), ("failed", "failed"))
    ]


def _surroundings() -> list[Json]:
    return [
        graph(
            "API requests",
            [(f"sum by (method, code) (rate(pgherd_kubernetes_requests_total{{{OWN}}}[5m]))", "{{method}} {{code}}")],
            unit="reqps",
            about="The code none means that there was no response.",
        ),
        graph(
            "Time since the last watch event",
            [
                (f"max(pgherd_cache_silent_seconds{{{OWN}}})", "maximum"),
                (f"max by (kind) (pgherd_cache_silent_seconds{{{OWN}}}) > 120", "{{kind}}"),
            ],
            unit="s",
            about="Up to a minute is normal. Kinds that are silent for over two minutes get their own line.",
        ),
    ]


def _process() -> list[Json]:
    # Restrict to the operator's jobs, because every Prometheus client has these series.
    own = f"and on (instance, job) pgherd_leader{{{OWN}}}"
    return [
        graph("CPU cores", [(f"rate(process_cpu_seconds_total{{{OWN}}}[5m]) {own}", "{{instance}}")]),
        graph("Memory", [(f"process_resident_memory_bytes{{{OWN}}} {own}", "{{instance}}")], unit="bytes"),
    ]
