"""Patroni's copy of its dynamic configuration in the data directory. It applies until the DCS replaces it."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from typing import Any

from pgherd_instance.system import whole_files

FILE = "patroni.dynamic.json"


def read(data: Path) -> dict[str, Any] | None:
    """Return the configuration; None if it is missing or unreadable."""
    try:
        cached = json.loads((data / FILE).read_bytes())
    except (OSError, ValueError):
        return None
    return cached if isinstance(cached, dict) else None


def write(data: Path, configuration: dict[str, Any]) -> None:
    whole_files.write(data / FILE, json.dumps(configuration), 0o600)


def copy(data: Path, new: Path) -> None:
    """Give new data the configuration of the present data, if that has one."""
    if (data / FILE).exists():
        shutil.copy2(data / FILE, new)
