"""The text forms of values that the operator, the pod and the archive share: LSNs, times and PostgreSQL's units."""

from __future__ import annotations

from datetime import UTC, datetime, tzinfo
from typing import Annotated

UnixTime = Annotated[float, "seconds since 1970"]
"""A field with a time, or with 0 if there is none. The results of commands print it as RFC 3339."""

BYTES = {"B": 1, "kB": 2**10, "8kB": 2**13, "MB": 2**20, "GB": 2**30, "TB": 2**40}
"""PostgreSQL's units of size. ``8kB`` occurs only in ``pg_settings``."""
MICROSECONDS = {"us": 1, "ms": 10**3, "s": 10**6, "min": 60 * 10**6, "h": 3600 * 10**6, "d": 86400 * 10**6}
"""PostgreSQL's units of time."""
SHORT_REPLAY = "the replay ended at"
"""Precedes an LSN in the termination message of a member whose restore no retry can complete."""


def parse_lsn(text: str) -> int:
    """Parse a position in the WAL, such as ``0/30020F0``. Raises ValueError."""
    high, slash, low = text.partition("/")
    if not slash:
        raise ValueError(f"{text!r} is not a position in the WAL, such as 0/30020F0")
    return int(high, 16) << 32 | int(low, 16)


def format_lsn(lsn: int) -> str:
    return f"{lsn >> 32:X}/{lsn & 0xFFFFFFFF:X}"


def parse_time(text: str | None, *, default_zone: tzinfo | None = None) -> datetime | None:
    """Parse a time of ISO 8601, and return it in UTC. None if it is missing or invalid, or if its zone is unknown."""
    try:
        time = datetime.fromisoformat(text or "")
        zone = time.tzinfo or default_zone
        return time.replace(tzinfo=zone).astimezone(UTC) if zone else None
    except (ValueError, OverflowError):
        return None


def format_time(time: datetime) -> str:
    """Format a time as Kubernetes does: RFC 3339 in UTC, in whole seconds."""
    return time.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
