"""Amounts as Kubernetes writes them (its documentation, "Quantity")."""

from __future__ import annotations

import re

QUANTITY = re.compile(r"([0-9.]+)([a-zA-Z]*)")
FACTORS = {"": 1, "m": 0.001, "k": 1e3, **{unit: 1e3**n for n, unit in enumerate("MGTPE", 2)}} | {
    f"{unit}i": 1024**n for n, unit in enumerate("KMGTPE", 1)
}
"""Multipliers by suffix."""


def amount(text: str) -> int:
    """Parse a quantity. Raises ValueError."""
    match = QUANTITY.fullmatch(text)
    if match is None or match[2] not in FACTORS:
        raise ValueError(f"{text} is no quantity")
    return int(float(match[1]) * FACTORS[match[2]])
