"""Formats figures for sentences, with about two significant digits."""

from __future__ import annotations


def number(value: float) -> str:
    """Format as ``0.3``, ``17`` or ``50,000``."""
    return f"{value:,.0f}" if value >= 9.95 else f"{float(f'{value:.2g}'):g}" if value >= 0.005 else "0"


def counted(value: float, noun: str) -> str:
    """Format as ``1 session`` or ``12 sessions``, rounded to at least one."""
    whole = max(1, round(value))
    return f"{whole:,} {noun}{'' if whole == 1 else 's'}"


def duration(seconds: float) -> str:
    """Format as ``0.3 ms``, ``9 s`` or ``4 min``."""
    for size, unit in ((86400, "days"), (3600, "h"), (60, "min")):
        if seconds >= 2 * size:
            return f"{seconds // size:.0f} {unit}"
    return f"{number(seconds)} s" if seconds >= 1 else f"{number(seconds * 1000)} ms"


def size(amount: float) -> str:
    """Format bytes with PostgreSQL's units, in which 1 kB is 1,024 bytes."""
    for unit in ("B", "kB", "MB", "GB"):
        if amount < 1024:
            return f"{number(amount)} {unit}"
        amount /= 1024
    return f"{number(amount)} TB"


def percent(fraction: float) -> str:
    return f"{fraction * 100:.0f}%"
