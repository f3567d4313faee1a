"""Predicts how a number changes on its way to a server: Patroni limits its range, and PostgreSQL rounds it."""

from __future__ import annotations

import math
import re
from typing import NamedTuple

from pgjobs.values import BYTES, MICROSECONDS

_DECIMAL = re.compile(r"([-+]?(?!0\d)(?>\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?) *+([a-zA-Z]*)")
"""A leading zero makes a number octal."""


class Definition(NamedTuple):
    """A row of ``pg_settings``. Only numbers have limits."""

    context: str
    kind: str
    unit: str
    least: str | None
    most: str | None

    @property
    def is_of_sessions(self) -> bool:
        return self.context in ("user", "superuser", "backend", "superuser-backend")

    def number(self, value: str) -> float | None:
        """Return the value in the parameter's own unit, or None if it is no decimal number of that kind."""
        match = _DECIMAL.fullmatch(value.strip())
        if match is None or self.least is None:
            return None
        number, unit = float(match[1]), match[2]
        if unit:
            factors = BYTES if self.unit in BYTES else MICROSECONDS
            if unit not in factors or self.unit not in factors:
                return None
            number = number * factors[unit] / factors[self.unit]
        return number if math.isfinite(number) else None

    def within_range(self, value: str) -> str:
        """Return the value, or the limit that it exceeds."""
        number = self.number(value)
        if number is None or self.least is None or self.most is None:
            return value
        if self.kind == "integer":
            number = round(number)
        if number < float(self.least):
            return self.least
        return self.most if number > float(self.most) else value

    def adjustment(self, value: str) -> str:
        """Describe what the server gets instead of this value; empty if it gets the value.

        Rounding by less than a percent, as of ``1.3GB`` to whole pages, is not worth a warning.
        """
        number, limited = self.number(value), self.within_range(value)
        if limited != value:
            bound = "minimum" if limited == self.least else "maximum"
            return f"is out of range: Patroni changes it to the {bound}, {self._with_unit(limited)}"
        if number is not None and self.kind == "integer" and not math.isclose(number, round(number), rel_tol=0.01):
            return f"is rounded to {self._with_unit(str(round(number)))} by PostgreSQL"
        return ""

    def _with_unit(self, number: str) -> str:
        if float(number) <= 0:
            return number
        return f"{int(number) * 8}kB" if self.unit == "8kB" else f"{number}{self.unit}"
