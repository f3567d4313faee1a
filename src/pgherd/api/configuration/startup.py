"""Flags and environment variables compatible with the Zalando operator (spec api 3.8, 3.9).

Invariant: an option that a flag or a variable sets at the start wins over the configuration, also after the
configuration is read again. It shows as :attr:`~pgherd.api.configuration.operator_configuration.Origin.OVERRIDDEN`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from pgherd.api.duration import parse_duration
from pgherd.errors import Fault, ManifestError


@dataclass(frozen=True)
class StartupOption:
    """A flag or a variable. ``option`` is the path of the option that it overrides, ``forced`` the value it gets."""

    name: str
    meaning: str
    default: str = ""
    option: str = ""
    forced: Any = None
    takes_value: bool = True


FLAGS = (
    StartupOption("kubeconfig", "kubeconfig file; also applies without `-outofcluster`"),
    StartupOption("outofcluster", "never use the service account of a pod", "false", takes_value=False),
    StartupOption(
        "nodatabaseaccess",
        "forces `enable_database_access` to false",
        "false",
        option="debug.enable_database_access",
        forced=False,
        takes_value=False,
    ),
    StartupOption(
        "noteamsapi",
        "forces `enable_teams_api` to false",
        "false",
        option="teams_api.enable_teams_api",
        forced=False,
        takes_value=False,
    ),
    StartupOption("kubeqps", "requests per second to the API server", "50 (the Zalando operator: 10)"),
    StartupOption("kubeburst", "maximum burst of requests to the API server", "100 (the Zalando operator: 20)"),
)
"""Flags of ``pgherd run``, accepted with one or two dashes."""

VARIABLES = (
    StartupOption("POSTGRES_OPERATOR_CONFIGURATION_OBJECT", "name of the `OperatorConfiguration` to use"),
    StartupOption(
        "CONFIG_MAP_NAME", "ConfigMap to use, `name` or `namespace/name`, when no `OperatorConfiguration` is named"
    ),
    StartupOption("OPERATOR_NAMESPACE", "namespace of the operator", "that of the service account"),
    StartupOption("WATCHED_NAMESPACE", "overrides `watched_namespace`", option="kubernetes.watched_namespace"),
    StartupOption(
        "CONTROLLER_ID", "the operator handles resources whose annotation `acid.zalan.do/controller` is the same"
    ),
    StartupOption("SCALYR_API_KEY", "overrides `scalyr_api_key` (deprecated)", option="scalyr.scalyr_api_key"),
    StartupOption(
        "CRD_READY_WAIT_TIMEOUT", "how long a registered CRD may take to be served", "60s (the Zalando operator: 30s)"
    ),
    StartupOption("CRD_READY_WAIT_INTERVAL", "polling interval during that wait", "100ms (the Zalando operator: 4s)"),
    StartupOption("ENABLE_JSON_LOGGING", "`true`: JSON log lines, also on a terminal", "JSON unless on a terminal"),
    StartupOption("LOG_NOQUOTE", "any value: plain text logs, even without a terminal"),
)
"""Nothing else in the environment overrides an option."""


def overrides(environment: Mapping[str, str], flags: Iterable[str] = ()) -> dict[str, Any]:
    """Option path to value, in the notation of the CRD. ``flags`` are the names of those that are set."""
    variables = {
        word.option: environment[word.name] for word in VARIABLES if word.option and environment.get(word.name)
    }
    names = frozenset(flags)
    return {**variables, **{word.option: word.forced for word in FLAGS if word.option and word.name in names}}


@dataclass(frozen=True)
class DefinitionWait:
    """Timeout and polling interval, in seconds, for a registered CRD to be served."""

    timeout: float = 60.0
    interval: float = 0.1

    @classmethod
    def from_environment(cls, environment: Mapping[str, str]) -> DefinitionWait:
        """Raises ManifestError for a value that is no Go duration above zero, as the Zalando operator does."""
        faults: list[Fault] = []
        timeout = _seconds("CRD_READY_WAIT_TIMEOUT", environment, cls.timeout, faults)
        interval = _seconds("CRD_READY_WAIT_INTERVAL", environment, cls.interval, faults)
        if faults:
            raise ManifestError("environment of the operator", faults)
        return cls(timeout, interval)


def _seconds(name: str, environment: Mapping[str, str], default: float, faults: list[Fault]) -> float:
    text = environment.get(name, "")
    if not text:
        return default
    try:
        duration = parse_duration(text)
    except ValueError as error:
        faults.append(Fault(name, f"is not a duration: {error}", "write one like 30s", text))
        return default
    if duration <= timedelta():
        faults.append(Fault(name, "must be above zero", "write a duration like 30s", text))
        return default
    return duration.total_seconds()


def log_form(environment: Mapping[str, str]) -> bool | None:
    """True for JSON, False for text, None to decide by where the lines go. Only exactly ``true`` means JSON."""
    if environment.get("ENABLE_JSON_LOGGING") == "true":
        return True
    return False if environment.get("LOG_NOQUOTE") else None
