"""Compares two operator configurations, and lists the options that need a restart of the operator."""

from __future__ import annotations

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.configuration.options import all_options, value_of

AT_START = (
    "crd_categories",
    "enable_crd_registration",
    "workers",
    "kubernetes.cluster_name_label",
    "kubernetes.enable_network_policies",
    "kubernetes.watched_namespace",
    "debug.debug_logging",
    "debug.enable_database_access",
    "logging_rest_api.api_port",
)
"""Options that take effect only when the operator restarts."""


def differing(old: OperatorConfiguration, new: OperatorConfiguration) -> list[str]:
    """Paths of the options that have another value."""
    return [path for path in all_options() if value_of(old, path) != value_of(new, path)]
