"""PostgreSQL's settings and their changes. Strings are never read, because they may contain secrets."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from pgdiagnosis.causes import ALTER_SYSTEM, Change
from pgjobs.values import BYTES, MICROSECONDS

# reset_val is the server's value even if this session has set its own.
QUERY = """
SELECT json_object_agg(name, json_build_array(reset_val, coalesce(unit, ''), sourcefile ~ 'auto.conf' IS TRUE))
FROM pg_settings WHERE vartype <> 'string' AND name NOT IN ('in_hot_standby', 'transaction_read_only')
"""
_SECONDS = {unit: length / MICROSECONDS["s"] for unit, length in MICROSECONDS.items()}
_BOOLEANS = {"on": 1.0, "off": 0.0}


class Setting(NamedTuple):
    value: str
    unit: str
    is_altered: bool = False
    """True if ALTER SYSTEM has set it."""

    def __str__(self) -> str:
        """Format as in postgresql.conf."""
        if self.value in ("-1", "0"):
            return self.value
        if self.unit not in BYTES:
            return f"{self.value}{self.unit}"
        size = int(self.value) * BYTES[self.unit]
        unit = next(unit for unit in ("MB", "kB", "B") if size % BYTES[unit] == 0)
        return f"{size // BYTES[unit]}{unit}"

    def in_base_unit(self) -> tuple[float, str] | None:
        """Return the value and the suffix of its metric, or None if it is a word."""
        try:
            value = _BOOLEANS[self.value] if self.value in _BOOLEANS else float(self.value)
        except ValueError:
            return None
        suffix = "_bytes" if self.unit in BYTES else "_seconds" if self.unit in _SECONDS else ""
        return value if value == -1 else value * {**BYTES, **_SECONDS}.get(self.unit, 1), suffix


def changes(before: Mapping[str, Setting], after: Mapping[str, Setting], at: float) -> list[Change]:
    """Return the settings that differ."""
    return [
        Change(
            at,
            name,
            f"{name} changed from {before[name]} to {now}",
            ALTER_SYSTEM * now.is_altered,
            name,
            str(before[name]),
        )
        for name, now in after.items()
        if name in before and before[name].value != now.value
    ]
