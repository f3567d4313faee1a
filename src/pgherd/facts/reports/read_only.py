"""Read-only mode: ``default_transaction_read_only`` for a whole server."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pgherd.facts.instances import Instance
from pgherd.facts.members import PatroniCluster
from pgherd.facts.reports.inspection import inspection
from pgherd.facts.unknown import Unknown
from pgjobs.inspection import READ_ONLY


def is_read_only_mode(dynamic: Mapping[str, Any]) -> bool:
    """True if this configuration of Patroni, or this patch of it, turns the mode on."""
    parameters = (dynamic.get("postgresql") or {}).get("parameters") or {}
    values = (str(value).strip().lower() for name, value in parameters.items() if name.lower() == READ_ONLY)
    return any(value in ("on", "true", "yes", "1") for value in values)


def defaults_to_read_only(primary: Instance, patroni: PatroniCluster | Unknown) -> bool:
    """True if the member reports the mode, or Patroni's configuration has it. Spilo reports nothing."""
    report = inspection(primary.member)
    dynamic = patroni.dynamic if isinstance(patroni, PatroniCluster) else patroni
    return (report is not None and report.read_only) or (isinstance(dynamic, Mapping) and is_read_only_mode(dynamic))
