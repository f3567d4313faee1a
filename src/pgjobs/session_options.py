"""Settings that keep the users' defaults from breaking the sessions of pgherd and Patroni."""

from __future__ import annotations

import re
from collections.abc import Mapping

OWN_SETTINGS = {
    # A replica refuses every query of a serializable transaction.
    "default_transaction_isolation": "read committed",
    "statement_timeout": "0",
    "lock_timeout": "0",
    "idle_in_transaction_session_timeout": "0",
}
"""Every version knows these, so they can be startup options."""


def startup_options(settings: Mapping[str, str]) -> str:
    """Format libpq's ``options``. A later option overrides an earlier one."""
    escaped = (re.sub(r"([\\\s])", r"\\\1", f"{name}={value}") for name, value in settings.items())
    return " ".join(f"-c {option}" for option in escaped)


USUAL_ISOLATION = r"-c default_transaction_isolation=read\ committed"
