"""Configurations from the manual."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import yaml

PAGE = Path(__file__).resolve().parents[3] / "docs/platforms.md"


def documented(heading: str) -> dict[str, Any]:
    """Return the configuration in the manual's example under this heading."""
    section = PAGE.read_text().partition(f"## {heading}\n")[2]
    values: dict[str, Any] = yaml.safe_load(re.findall(r"```yaml\n(.*?)```", section, re.DOTALL)[0])
    return dict(values["configuration"])
