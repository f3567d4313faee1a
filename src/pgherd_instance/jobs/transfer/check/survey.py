"""Checks a source before the cluster exists, and measures what the cluster needs. The command line runs this."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass, field, replace
from pathlib import Path

import msgspec
import psycopg

from pgherd_instance.jobs.transfer.check import per_database, preflight
from pgherd_instance.jobs.transfer.check.preflight import ServerFacts, result_of
from pgherd_instance.jobs.transfer.differences import forecast
from pgherd_instance.jobs.transfer.rows import subscription_limit
from pgherd_instance.jobs.transfer.servers.sides import Database, Selection, Server, first_line, requested
from pgherd_instance.system.errors import InstanceError
from pgjobs.transfer import CheckResult, TransferRequest

SIZES = "SELECT datname, pg_database_size(oid) FROM pg_database WHERE has_database_privilege(oid, 'CONNECT')"
TABLESPACES = "SELECT 1 FROM pg_tablespace WHERE spcname NOT IN ('pg_default', 'pg_global')"
UNTRIED = "the definitions could not be tried, because the cluster does not exist yet; the import tries them first"


@dataclass(frozen=True)
class Survey:
    """The result of the check, and the measurements of a source.

    ``sizes`` are the bytes of all databases. ``no_standby`` is the reason against physical replication, if any.
    """

    result: CheckResult
    major: int = 0
    sizes: dict[str, int] = field(default_factory=dict)
    settings: dict[str, str] = field(default_factory=dict)
    no_standby: str = ""

    @property
    def takes_turns(self) -> bool:
        """True if there are more databases than subscriptions may run at a time."""
        return len(self.result.databases) > subscription_limit.MAX_ENABLED


def run(request: TransferRequest) -> Survey:
    """Check and measure the source. Raises InstanceError if the source cannot be read."""
    source = replace(Server.of_url(request, Path(), f"{request.name}_check"), selection=Selection.of(request))
    try:
        if found := list(preflight.of_remote(request, source)):
            return Survey(result_of(found), no_standby=found[0].problem)
        facts = ServerFacts.of(source)
        result = _check(request, facts)
        return Survey(result, facts.major, dict(source.rows(SIZES)), facts.settings, _no_standby(facts))
    except psycopg.Error as error:
        raise InstanceError(f"cannot read {source}: {first_line(error)}") from None


def _check(request: TransferRequest, source: ServerFacts) -> CheckResult:
    names = requested(request, source.server)
    if found := list(preflight.of_names(source.server, names)):
        return result_of(found)
    with contextlib.ExitStack() as stack:
        databases = [stack.enter_context(contextlib.closing(Database(source.server, old))) for old, _ in names]
        found = [f"from {source}", *(one for each in databases for one in per_database.of_source(request, each))]
        found += preflight.of_source(request, source, databases)
        found.append(UNTRIED)
        differences = forecast.of_source(request, databases)
    staying = preflight.staying(source.server, dict(names))
    return msgspec.structs.replace(result_of(found), databases=dict(names), differences=differences, staying=staying)


def _no_standby(source: ServerFacts) -> str:
    if source.service.title:
        return f"{source.service.title} offers no physical replication"
    if not source.is_superuser or source.user != "postgres":
        return "the URL must name the superuser postgres, whose password the cluster takes over"
    if source.settings["wal_level"] == "minimal" or source.settings["max_wal_senders"] == "0":
        return f"{source.server} needs wal_level = replica and max_wal_senders = 10"
    return f"{source.server} has tablespaces" if source.server.rows(TABLESPACES) else ""
