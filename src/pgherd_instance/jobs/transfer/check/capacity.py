"""Checks that the servers have enough connections, and estimates the duration of a transfer."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from pgarchive.system.progress import duration, readable
from pgherd_instance.jobs.transfer.rows import subscription_limit
from pgherd_instance.jobs.transfer.servers import tables
from pgherd_instance.jobs.transfer.servers.services import Service
from pgherd_instance.jobs.transfer.servers.sides import Database, Server
from pgherd_instance.postgres.obstacles import Obstacle
from pgjobs.transfer import PREFIX, TransferRequest

SESSIONS = 7
"""Of the ten connections that a transfer may hold in a server, the most that are no WAL senders."""
SPEED = 30 * 2**20
"""Assumed bytes per second, including indexes."""
FOR_RELATION = 0.01
"""Assumed seconds for each table, index, view or sequence, apart from the rows."""
FOR_DATABASE = 2.0
"""Assumed seconds for each database."""
TURN = 0.5
"""Assumed seconds of the pause for each database whose last changes must wait for a turn."""
LAUNCHES_AT_ONCE_SINCE = 16
RELATIONS = "SELECT count(*) FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE n.nspname !~ %s"
# Only client sessions have both a user and a database, and only these two columns are visible for other roles.
IN_USE = """
SELECT count(usename), count(*) FILTER (WHERE usename = session_user), r.rolconnlimit, r.rolsuper
FROM pg_roles r LEFT JOIN (
  SELECT usename FROM pg_stat_activity WHERE usename IS NOT NULL AND datname IS NOT NULL
    AND strpos(application_name, %s) <> 1 AND pid NOT IN (SELECT pid FROM pg_stat_replication)
) a ON true WHERE r.rolname = session_user GROUP BY 3, 4
"""


def of_connections(server: Server, service: Service, settings: Mapping[str, str]) -> Iterator[Obstacle | str]:
    """Yield an obstacle if the transfer could take a connection that a client needs.

    For a transfer that has begun it is a note, because stopping would only make the source retain more WAL.
    """
    ((used, own, role_limit, is_superuser),) = server.rows(IN_USE, PREFIX)
    reserved = sum(int(settings.get(name, 0)) for name in ("superuser_reserved_connections", "reserved_connections"))
    limit = int(settings["max_connections"])
    found = []
    if (free := limit - reserved - used) < SESSIONS:
        problem = f"{server} has {max(free, 0)} of {limit} connections free, and the transfer needs up to {SESSIONS}"
        raising = service.parameter.format(name="max_connections", value=limit + SESSIONS - free)
        found.append(Obstacle(problem, f"close idle connections, or {raising}"))
    if not is_superuser and 0 <= role_limit < own + SESSIONS:
        ((role,),) = server.rows("SELECT quote_ident(session_user)")
        problem = f"{role} may open {role_limit} connections to {server}, and the transfer needs up to {SESSIONS}"
        found.append(Obstacle(problem, f"ALTER ROLE {role} CONNECTION LIMIT {own + SESSIONS}"))
    has_begun = bool(found) and any(True for _ in server.databases())
    yield from (str(one) if has_begun else one for one in found)


def of_standbys(server: Server, settings: Mapping[str, str]) -> Iterator[str]:
    """Warn if commits could wait for the transfer.

    PostgreSQL matches a subscriber by its name, as it does a standby.
    """
    if "*" in settings.get("synchronous_standby_names", "") and not server.is_local:
        yield (
            f"synchronous_standby_names of {server} contains *, so commits can wait for this transfer instead of a "
            "standby; list the standbys by name"
        )


def of_turns(databases: int, subscriber: Mapping[str, str]) -> Iterator[str]:
    """Yield what turns add to the pause. ``subscriber`` are the settings of the server that subscribes."""
    if (waiting := databases - subscription_limit.MAX_ENABLED) <= 0:
        return
    is_slow = int(subscriber["server_version_num"]) // 10000 < LAUNCHES_AT_ONCE_SINCE
    each = max(TURN, int(subscriber["wal_retrieve_retry_interval"]) / 1000 if is_slow else 0)
    fix = "lower wal_retrieve_retry_interval at the target, or " if each > TURN else ""
    yield (
        f"{databases} databases take turns in {subscription_limit.MAX_ENABLED} replication connections, "
        f"which adds about {duration(waiting * each)} to the pause of writes if clients write to all of them; "
        f"for a shorter one, {fix}move fewer databases at a time"
    )


def estimate(request: TransferRequest, databases: Sequence[Database]) -> str:
    size = count = relations = 0
    for database in databases:
        sizes = tables.sizes(database)
        size += sum(sizes.values())
        count += len(sizes)
        relations += database.value(RELATIONS, tables.ignored(database))
    limited = 2 * size / request.max_rate if request.max_rate and request.replicates else 0
    seconds = size / SPEED + relations * FOR_RELATION + len(databases) * FOR_DATABASE + limited
    text = (
        f"{readable(size)} in {count} tables take about {duration(seconds)} at an assumed {readable(SPEED)}/s, "
        f"{FOR_RELATION * 1000:.0f} ms for each table or index and {FOR_DATABASE:.0f} s for each database"
    )
    if limited:
        text += f", plus the copy and the comparison at {readable(request.max_rate)}/s"
    return text if request.replicates else f"{text}, and writes are stopped for the whole copy"
