"""Tells the statements of pgherd, Patroni and the poolers from those of applications.

Only a sample names the application, and samples miss quick statements. pg_stat_statements knows only the role, so the
text decides for those.
"""

from __future__ import annotations

import re

SUPERUSER = "postgres"

_APPLICATION = re.compile(r"pgherd( sampler| pooler\b.*)?|pgarchive|Patroni( heartbeat| restapi)?")
_CATALOG = re.compile(r"\bpg_catalog\.|\b(FROM|JOIN)\s+pg_\w|\b(set_config|current_setting)\(", re.IGNORECASE)
_POOLER = re.compile(r'SELECT \* FROM "?\w+"?\.user_lookup\(\$1\)( WHERE uname IS NOT NULL)?')
_POOLER_RESET = re.compile(
    r"(RESET|CLOSE|DEALLOCATE) ALL|RESET (ROLE|SESSION AUTHORIZATION)|SET LOCAL exit_on_error = \S+|UNLISTEN \*"
    r"|SELECT pg_catalog\.pg_advisory_unlock_all\(\)|DISCARD (TEMP|SEQUENCES)"
)
_EXAMINATION = re.compile(r"pg_catalog\.convert_from\(pg_catalog\.decode\(|FROM pg_available_extensions WHERE name = ")
"""Marks the queries of :mod:`pgdiagnosis.planning`, which run as the role of the examined statement."""


def is_own(text: str, client: str, superuser: str = SUPERUSER) -> bool:
    """True for a statement of pgherd's programs. ``client`` is the application, or the role if that is not known."""
    if (
        _APPLICATION.fullmatch(client)
        or _POOLER.fullmatch(text)
        or _POOLER_RESET.fullmatch(text)
        or _EXAMINATION.search(text)
    ):
        return True
    return client == superuser and bool(_CATALOG.search(text))
