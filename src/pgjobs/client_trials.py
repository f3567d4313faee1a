"""Tries new defaults for sessions as a client would meet them: it logs in, commits, and reads on a replica.

A session on a running member gets the values as startup options, so no other session is affected. It changes no data.
It needs only ``psql``, so it also runs in Spilo. The caller provides :data:`Run`.

Invariant: a value is refused only if a session fails with it repeatedly, and the same session has worked without it.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple

from pgjobs.session_options import startup_options
from pgjobs.trials import LIBRARIES, NotTried, Parameters, failing_changes
from pgjobs.values import BYTES, MICROSECONDS

_DEFINITIONS = """
SELECT json_object_agg(lower(name), json_build_array(context, vartype, coalesce(unit, ''), min_val, max_val))
  FROM pg_settings
"""
_UNAFFECTED = {"default_transaction_isolation": "read committed", "statement_timeout": "0"}
_PAUSE = r"\! sleep 0.01"
_QUERY = "SELECT pg_catalog.pg_sleep(0.01), pg_catalog.count(*) FROM pg_catalog.pg_database"
READ = (_PAUSE, "BEGIN", _QUERY, _PAUSE, "COMMIT")
"""The query and each pause take 10 ms, so a timeout that was meant in seconds fails on a fast machine too."""
COMMIT = (*READ[:-1], "SELECT pg_catalog.txid_current()", "COMMIT")
"""The transaction gets an ID, and so a commit record. Read-only mode allows that."""

_NOT_IN_SESSIONS = frozenset(
    (*LIBRARIES, "ignore_checksum_failure", "zero_damaged_pages", "post_auth_delay", "lc_messages")
)
"""These could harm the running server, hold a connection for minutes, or translate the errors."""
_LOGIN_DELAYS = ("pre_auth_delay", "post_auth_delay")
LOGIN_TIMEOUT = 3
"""Seconds after which Patroni gives up a login."""
_UNKNOWN_VALUE = re.compile(r"invalid value for parameter|does not exist")
_COMPLAINT = re.compile(r"(?:FATAL|ERROR): +(.*)(?:\nDETAIL: +(.*))?")

_DECIMAL = re.compile(r"([-+]?(?!0\d)(?>\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?) *+([a-zA-Z]*)")
"""A leading zero makes a number octal."""


class Definition(NamedTuple):
    """A row of ``pg_settings``. Only numbers have limits.

    It predicts how a number changes on its way to a server: Patroni limits its range, and PostgreSQL rounds it.
    """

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


@dataclass(frozen=True)
class Session:
    """One run of ``psql``."""

    settings: Parameters = field(repr=False)
    statements: Sequence[str]

    def command(self, user: str) -> list[str]:
        options = startup_options({"lc_messages": "C", **self.settings})
        variables = [f"PGOPTIONS={options}", "PGAPPNAME=pgherd trial", "PGCONNECT_TIMEOUT=10"]
        statements = (word for statement in self.statements for word in ("-c", statement))
        return ["env", *variables, "psql", "-XAtqw", "-v", "ON_ERROR_STOP=1", "-U", user, "-d", "postgres", *statements]


Run = Callable[[Session], Awaitable[tuple[int, str, str]]]
"""Runs the command of a session on one member, and returns its exit code, output and standard error."""


@dataclass(frozen=True)
class TrialResult:
    """Problems by parameter name. A value with one of the ``warnings`` applies nevertheless."""

    refused: Parameters
    warnings: Parameters


async def read_definitions(run: Run) -> dict[str, Definition]:
    """Return the server's parameters by their names in lower case. Raises NotTried."""
    code, output, errors = await run(Session(_UNAFFECTED, [_DEFINITIONS]))
    if code:
        raise NotTried(_complaint(errors))
    try:
        return {name: Definition(*row) for name, row in json.loads(output).items()}
    except (ValueError, TypeError, AttributeError):
        raise NotTried("psql did not print the server's parameters") from None


def judge_values(definitions: dict[str, Definition], changes: Parameters) -> TrialResult:
    """Return what the definitions alone say about the new values."""
    refused, warnings = {}, {}
    for name, value in changes.items():
        definition = definitions.get(name.lower())
        if definition is None:
            if "." not in name:
                warnings[name] = "is ignored: this version of PostgreSQL has no such parameter"
        elif name.lower() in _LOGIN_DELAYS and (definition.number(value) or 0) >= LOGIN_TIMEOUT:
            refused[name] = f"delays each login, and Patroni gives up after {LOGIN_TIMEOUT} seconds"
        elif adjustment := definition.adjustment(value):
            warnings[name] = adjustment
    return TrialResult(refused, warnings)


def session_defaults(definitions: dict[str, Definition], changes: Parameters) -> Parameters:
    """Select the changes that a session can try, with the values that the server would get."""
    known = {name: definitions[name.lower()] for name in changes if name.lower() in definitions}
    return {
        name: definition.within_range(changes[name])
        for name, definition in known.items()
        if definition.is_of_sessions and name.lower() not in _NOT_IN_SESSIONS
    }


async def try_sessions(run: Run, defaults: Parameters, *, on_primary: bool) -> TrialResult:
    """Try the :func:`session_defaults` on one member. Raises NotTried.

    A startup option must name an existing object, such as a text search configuration. A default need not, and the
    object may exist in the application's database. So that error is only a warning.
    """
    failure = partial(_failure, run, COMMIT if on_primary else READ)
    work = "committing" if on_primary else "reading on a replica"
    refused, warnings = {}, {}
    for name, complaint in (await failing_changes(failure, {}, defaults)).items():
        if _UNKNOWN_VALUE.search(complaint):
            warnings[name] = f"cannot be used in the database postgres: {complaint}"
        else:
            refused[name] = f"keeps clients from {work}: {complaint}{_unit_hint(name, defaults[name])}"
    return TrialResult(refused, warnings)


def _unit_hint(name: str, value: str) -> str:
    """All timeouts that a session can set count in milliseconds."""
    lacks_unit = name.lower().endswith("_timeout") and re.fullmatch(r"[\d.]+", value)
    return f". A number without a unit means milliseconds, so write {value}s for seconds" if lacks_unit else ""


async def _failure(run: Run, statements: Sequence[str], settings: Parameters) -> str:
    code, _, errors = await run(Session(settings, statements))
    return _complaint(errors) if code else ""


def _complaint(errors: str) -> str:
    match = _COMPLAINT.search(errors)
    sentence = ": ".join(filter(None, match.groups())) if match else errors.strip().partition("\n")[0]
    return sentence.rstrip(".")[:300] or "psql ended without a message"
