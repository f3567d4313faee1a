"""Options of the operator process: timeouts, HTTP API and debugging (spec api 3.4.6, 3.4.10, 3.4.12)."""

from __future__ import annotations

from pgherd.api.configuration.option import SAME, OptionSection, State, duration, option
from pgherd.api.types import Duration, Integer


class Timeouts(OptionSection):
    """Section ``timeouts``."""

    resource_check_interval: Duration = duration("3s", schema_default=SAME, fallback=True)
    """Poll interval while waiting for a StatefulSet, its pods, a PDB deletion or `pod_environment_secret`."""
    resource_check_timeout: Duration = duration("10m", schema_default=SAME, fallback=True)
    """Time limit for those waits."""
    pod_label_wait_timeout: Duration = duration("10m", schema_default=SAME, fallback=True)
    """Time for a changed pod to get its node, volumes and images. After it, the last working configuration returns."""
    pod_deletion_wait_timeout: Duration = duration("10m", schema_default=SAME, fallback=True)
    """Time to wait for a deleted pod to disappear."""
    ready_wait_interval: Duration = duration("4s", schema_default=SAME, fallback=True, state=State.NO_EFFECT)
    """No effect; use the environment variable `CRD_READY_WAIT_INTERVAL`."""
    ready_wait_timeout: Duration = duration("30s", schema_default=SAME, fallback=True, state=State.NO_EFFECT)
    """No effect; use the environment variable `CRD_READY_WAIT_TIMEOUT`."""
    patroni_api_check_interval: Duration = duration("1s", schema_default=SAME, fallback=True)
    """Pause between retries of a Patroni REST call."""
    patroni_api_check_timeout: Duration = duration("5s", schema_default=SAME, fallback=True)
    """Total time for such retries."""


class LoggingRestApi(OptionSection):
    """Section ``logging_rest_api``."""

    api_port: Integer = option(8080, schema_default=SAME, fallback=True)
    """Port of the HTTP interface."""
    ring_log_lines: Integer = option(100, schema_default=SAME, fallback=True)
    """Size of the per-cluster and per-worker log ring buffers."""
    cluster_history_entries: Integer = option(1000, schema_default=SAME, fallback=True)
    """Size of the per-cluster history of manifest changes."""


class Debug(OptionSection):
    """Section ``debug``."""

    debug_logging: bool = option(True, schema_default=SAME)
    """Log at debug level."""
    enable_database_access: bool = option(True, schema_default=SAME)
    """False: the operator never connects to Postgres (no roles, databases, extensions). Command line
    `-nodatabaseaccess` forces false.
    """
