"""Settings that keep the users' defaults from breaking the sessions of pgherd and Patroni."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import LiteralString

USUAL_ISOLATION = r"-c default_transaction_isolation=read\ committed"
"""A replica refuses every query of a serializable transaction, so this must be a startup option."""

USUAL_DEFAULTS: LiteralString = """
SELECT pg_catalog.set_config(name, usual, false) FROM pg_catalog.pg_settings JOIN (VALUES
    ('idle_in_transaction_session_timeout', '0'), ('idle_session_timeout', '0'), ('transaction_timeout', '0'),
    ('DateStyle', 'ISO'), ('IntervalStyle', 'postgres'), ('extra_float_digits', '1'), ('bytea_output', 'hex'),
    ('quote_all_identifiers', 'off'), ('standard_conforming_strings', 'on'), ('array_nulls', 'on'),
    ('transform_null_equals', 'off'), ('exit_on_error', 'off')
) AS defaults (name, usual) USING (name) WHERE source NOT IN ('client', 'session')
"""
"""The first statement of a session. It restores the defaults that end sessions, or change how values are written.

It leaves the session's own settings alone, and ``reset_val`` keeps the user's. Startup options would hide that value,
and an older server would refuse those that it does not know. Each value must be PostgreSQL's default, because Patroni
does not write a parameter that its session already has.
"""

NO_SESSION_TIMEOUTS: LiteralString = """
SELECT 1 FROM pg_catalog.pg_settings
 WHERE name IN ('idle_in_transaction_session_timeout', 'idle_session_timeout', 'transaction_timeout')
HAVING pg_catalog.count(pg_catalog.set_config(name, '0', false)) < 0"""
"""Turns off the timeouts that end a session, as far as the server has them. It returns no row, so ``psql -At`` prints
nothing."""


def startup_options(settings: Mapping[str, str]) -> str:
    """Format libpq's ``options``. A later option overrides an earlier one."""
    escaped = (re.sub(r"([\\\s])", r"\\\1", f"{name}={value}") for name, value in settings.items())
    return " ".join(f"-c {option}" for option in escaped)
