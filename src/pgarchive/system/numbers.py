"""The only parser of numeric and schedule variables for archives and backups.

Pure. The operator uses it too, to reject an invalid value before it reaches a pod.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

from pgarchive.errors import ConfigurationError


@dataclass(frozen=True)
class Number:
    """``default`` is used if the variable is missing or empty."""

    default: int
    least: int = 0


NUMBERS: Mapping[str, Number] = {
    "BACKUP_NUM_TO_RETAIN": Number(5, 1),
    "WALG_DELTA_MAX_STEPS": Number(6),
    "WALG_DOWNLOAD_CONCURRENCY": Number(4),
    "WALG_UPLOAD_CONCURRENCY": Number(4),
    "WALG_TAR_SIZE_THRESHOLD": Number(256 << 20),
    "WALE_BACKUP_THRESHOLD_MEGABYTES": Number(102400),
    "WALE_BACKUP_THRESHOLD_PERCENTAGE": Number(30),
    "LOGICAL_BACKUP_JOBS": Number(2, 1),
    "LOGICAL_BACKUP_CONNECT_RETRIES": Number(10, 1),
}
SCHEDULE = "BACKUP_SCHEDULE"
DEFAULT_SCHEDULE = "0 1 * * *"
SHORTHANDS = {"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@weekly": "0 0 * * 0"}
_LIMITS = ((0, 59), (0, 23), (1, 31), (1, 12), (0, 7))
"""Ranges of minute, hour, day of month, month and day of week."""
_DAYS = {"day": 1, "week": 7, "month": 31, "year": 366}
_FIELD = re.compile(r"[0-9A-Za-z*?,/#-]+")


def number(variables: Mapping[str, str], name: str, default: int | None = None) -> int:
    """Parse an integer. ``default`` overrides the one in :data:`NUMBERS`. Raises ConfigurationError."""
    kind, text = NUMBERS[name], (variables.get(name) or "").strip()
    if not text:
        return kind.default if default is None else default
    if not (text.isascii() and text.isdecimal()):
        raise ConfigurationError(name, f"is {text!r}", "write a whole number without a unit")
    if int(text) < kind.least:
        raise ConfigurationError(name, f"is {text}", f"write {kind.least} or more")
    return int(text)


def seconds(variables: Mapping[str, str], name: str, default: float) -> float:
    """Parse a possibly fractional number of seconds. Raises ConfigurationError."""
    text = (variables.get(name) or "").strip()
    if text and not re.fullmatch(r"\d+(\.\d+)?", text, re.ASCII):
        raise ConfigurationError(name, f"is {text!r}", "write a number of seconds without a unit")
    return float(text or default)


def retention_days(text: str) -> int | None:
    """Parse the retention of dumps, such as ``2 weeks``; None if it is zero or has another form."""
    match = re.fullmatch(r"(\d{1,9}) (day|week|month|year)s?", text.strip())
    return int(match[1]) * _DAYS[match[2]] if match and int(match[1]) else None


def schedule(variables: Mapping[str, str]) -> str:
    """Return :data:`SCHEDULE` as five cron fields. Raises ConfigurationError if it is clearly invalid."""
    text = (variables.get(SCHEDULE) or "").strip() or DEFAULT_SCHEDULE
    fields = SHORTHANDS.get(text, text).split()
    if len(fields) != len(_LIMITS) or not all(map(_is_field, fields, _LIMITS)):
        raise ConfigurationError(SCHEDULE, f"is {text!r}", "write five fields as in 0 1 * * *, which is 01:00 UTC")
    return " ".join(fields)


def _is_field(text: str, limits: tuple[int, int]) -> bool:
    least, most = limits
    values = [int(value) for value in re.findall(r"(?<![/#\d])\d+", text)]
    return bool(_FIELD.fullmatch(text)) and all(least <= value <= most for value in values)


def problem(name: str, text: str) -> ConfigurationError | None:
    """Return the error for an invalid value, or None if it is valid or the variable is unknown."""
    try:
        if name in NUMBERS:
            number({name: text}, name)
        elif name == SCHEDULE:
            schedule({name: text})
    except ConfigurationError as error:
        return error
    return None
