"""Formats figures for sentences, with about two significant digits."""

from __future__ import annotations


def number(value: float) -> str:
    """Format as ``0.3``, ``17`` or ``50,000``."""
    return f"{value:,.0f}" if value >= 9.95 else f"{float(f'{value:.2g}'):g}" if value >= 0.005 else "0"


def counted(value: float, noun: str) -> str:
    """Format as ``1 session`` or ``12 sessions``, rounded to at least one."""
    whole = max(1, round(value))
    return f"{whole:,} {noun}{'' if whole == 1 else 's'}"


def quantity(value: float, noun: str) -> str:
    """Format as ``0 rows``, ``0.3 rows``, ``1 row`` or ``50,000 rows``."""
    figure = number(value)
    return f"{figure} {noun}{'' if figure == '1' else 's'}"


def average(value: float) -> str:
    """Format an average number of sessions, whose fractions would tell a reader nothing: ``less than 1`` or ``12``."""
    return "0" if value < 0.005 else "less than 1" if value < 0.95 else f"{value:,.0f}"


def duration(seconds: float) -> str:
    """Format as ``0.3 ms``, ``9 s``, ``4 min``, ``1 h 59 min``, ``30 h`` or ``5 days``."""
    hours, minutes = divmod(int(seconds // 60), 60)
    if hours >= 48:
        return f"{hours // 24} days"
    if hours > 0:
        return f"{hours} h {minutes} min" if minutes and hours < 10 else f"{hours} h"
    if seconds >= 120:
        return f"{minutes} min"
    return f"{number(seconds)} s" if seconds >= 1 else f"{number(seconds * 1000)} ms"


def whole_duration(seconds: float) -> str:
    """Format like :func:`duration`, but in whole seconds, for times that are not known more exactly."""
    return duration(round(seconds)) if seconds >= 1 else "1 s" if seconds > 0.5 else "0 s"


def size(amount: float) -> str:
    """Format bytes with PostgreSQL's units, in which 1 kB is 1,024 bytes."""
    for unit in ("B", "kB", "MB", "GB"):
        if amount < 1024:
            return f"{number(amount)} {unit}"
        amount /= 1024
    return f"{number(amount)} TB"


def percent(fraction: float) -> str:
    return f"{fraction * 100:.0f}%"
