"""What the live configuration says about a release of the Zalando chart: its version, and each option."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from pgherd.api.configuration.options import all_options
from pgherd.cli.helm_values.values_file import CHART
from pgherd.client.objects import at_path
from pgherd.client.settings import CONFIG_MAP, Settings


@dataclass(frozen=True)
class Installation:
    """The configuration of an installed Zalando operator.

    ``options`` maps paths to values as they are stored, and may contain credentials.

    ``version`` is that of the Zalando chart, or empty if this chart has not written the object.
    """

    source: str
    version: str
    options: Mapping[str, Any] = field(repr=False)


def installation_of(settings: Settings) -> Installation:
    """Read a stored configuration in either form."""
    obj = settings.obj or {}
    chart = str((at_path(obj, ".metadata.labels") or {}).get("helm.sh/chart", ""))
    version = chart.removeprefix(f"{CHART}-") if chart.startswith(f"{CHART}-") else ""
    is_flat = obj.get("kind") == CONFIG_MAP
    options = {}
    for path, option in all_options().items():
        value = settings.content.get(option.key) if is_flat else at_path(settings.content, path)
        if value is not None and option.defaults.crd and (option.defaults.configmap or not is_flat):
            options[path] = value
    return Installation(settings.source, version, options)
