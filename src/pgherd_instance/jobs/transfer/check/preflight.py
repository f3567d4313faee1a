"""Finds what would prevent a transfer, each with its fix, and what the user should know. It leaves no change."""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass

import psycopg
from msgspec.structs import replace
from psycopg import sql

from pgarchive.system.progress import readable
from pgherd_instance.config import output_plugins
from pgherd_instance.jobs.transfer.check import capacity, per_database, trial
from pgherd_instance.jobs.transfer.check.per_database import DUMP, ObstacleOrNote
from pgherd_instance.jobs.transfer.differences import forecast
from pgherd_instance.jobs.transfer.properties import logins, roles
from pgherd_instance.jobs.transfer.rows import rate, replication, subscription_limit
from pgherd_instance.jobs.transfer.schema import definitions
from pgherd_instance.jobs.transfer.servers import services, tables
from pgherd_instance.jobs.transfer.servers.sides import (
    DATABASES,
    SERVICE_DATABASES,
    Database,
    Link,
    Server,
    Transfer,
    first_line,
    requested,
)
from pgherd_instance.postgres.obstacles import Obstacle
from pgjobs.server_versions import ServerVersion
from pgjobs.transfer import CheckResult, TransferRequest

OLDEST = 10
COPY_WORKERS = 2
SETTINGS = "SELECT name, setting FROM pg_settings"
RIGHTS = """
SELECT current_user::text, rolsuper, rolreplication, rolcreatedb, rolcreaterole,
  ARRAY(SELECT r.rolname::text FROM pg_roles r WHERE pg_has_role(r.oid, 'MEMBER'))
FROM pg_roles WHERE rolname = current_user
"""
OTHER_SLOTS = (
    "SELECT slot_name::text FROM pg_replication_slots WHERE strpos(slot_name, %s) <> 1 AND slot_name !~ '_sync_'"
)
ORIGINS = "SELECT roname FROM pg_replication_origin WHERE roname !~ '^pg_[0-9]' ORDER BY 1"
"""Those of subscriptions are named with them."""
OTHER_SENDERS = """
SELECT count(*) FROM pg_stat_replication WHERE NOT EXISTS (
  SELECT FROM pg_replication_slots WHERE active_pid = pid AND (strpos(slot_name, %s) = 1 OR slot_name ~ '_sync_'))
"""


def result_of(found: Iterable[ObstacleOrNote]) -> CheckResult:
    """Separate the obstacles from the notes."""
    found = list(found)
    obstacles = dict.fromkeys(str(one) for one in found if isinstance(one, Obstacle))
    notes = [one for one in found if isinstance(one, str)]
    return CheckResult(list(obstacles), notes, differences=[])


@dataclass(frozen=True)
class ServerFacts:
    """The settings of one server, and the rights of the transfer's user there."""

    server: Server
    service: services.Service
    settings: dict[str, str]
    user: str
    is_superuser: bool
    may_replicate: bool
    creates: bool
    groups: frozenset[str]

    @classmethod
    def of(cls, server: Server) -> ServerFacts:
        ((user, is_superuser, replicates, databases, creates_roles, groups),) = server.rows(RIGHTS)
        may_replicate = is_superuser or replicates or "rds_replication" in groups
        creates = is_superuser or (databases and creates_roles)
        settings = dict(server.rows(SETTINGS))
        return cls(server, services.of(server), settings, user, is_superuser, may_replicate, creates, frozenset(groups))

    def __str__(self) -> str:
        return f"PostgreSQL {self.major} of {self.server}" + (f" ({self.service.title})" if self.service.title else "")

    @property
    def major(self) -> int:
        return int(self.settings["server_version_num"]) // 10000

    @property
    def role(self) -> str:
        return sql.Identifier(self.user).as_string()

    def at_least(self, name: str, needed: int) -> Iterator[Obstacle]:
        if int(self.settings.get(name, needed)) < needed:
            problem = f"{name} of {self.server} is {self.settings[name]}, and {needed} are needed"
            yield Obstacle(problem, self.service.parameter.format(name=name, value=needed))


def run(transfer: Transfer, *, foresees: bool = True) -> CheckResult:
    """Check both servers and each database. With ``foresees``, also try the definitions and list the differences."""
    try:
        found: list[ObstacleOrNote] = list(of_remote(transfer.request, transfer.remote))
    except psycopg.OperationalError as error:
        fix = "correct the URL, and allow this cluster's pods in the server's firewall and pg_hba.conf"
        return result_of([Obstacle(f"cannot connect to {transfer.remote}: {first_line(error)}", fix)])
    with transfer.source.one_session(), transfer.target.one_session():
        return _of_servers(transfer, found, foresees=foresees)


def _of_servers(transfer: Transfer, found: list[ObstacleOrNote], *, foresees: bool) -> CheckResult:
    request = transfer.request
    source = ServerFacts.of(transfer.source)
    target = ServerFacts.of(transfer.target)
    if target.major < source.major:
        problem = f"{target.server} runs PostgreSQL {target.major}, which is older than the source's {source.major}"
        found.append(Obstacle(problem, f"use a target with version {source.major} or newer"))
    if found:
        return result_of(found)
    with contextlib.ExitStack() as stack:
        links = [stack.enter_context(contextlib.closing(link)) for link in transfer.links()]
        names = [(link.source.name, link.target.name) for link in links]
        # A database that has been started keeps its name at the target, whatever is requested later.
        repeated = requested(request, source.server) if request.databases else ()
        if found := [*of_names(source.server, names), *_of_repetitions(repeated)]:
            return result_of(found)
        result = replace(_of_links(transfer, source, target, links), databases=dict(names))
        if foresees:
            tried = result_of([trial.UNTRIED] if result.obstacles else trial.try_definitions(request, links))
            result = replace(result, obstacles=result.obstacles + tried.obstacles, notes=result.notes + tried.notes)
        differences = forecast.of_transfer(transfer, links) if foresees else []
        return replace(result, differences=differences, staying=staying(source.server, dict(names)))


def of_remote(request: TransferRequest, remote: Server) -> Iterator[Obstacle]:
    """Yield the obstacles that make further checks pointless. Raises psycopg.OperationalError if it is unreachable."""
    with remote.connect() as session:
        asks_password = session.pgconn.used_password
        major = session.info.server_version // 10000
        is_replica = session.execute("SELECT pg_is_in_recovery()").fetchall() == [(True,)]
    if major < OLDEST:
        yield Obstacle(f"{remote} runs PostgreSQL {major}", f"upgrade it to {OLDEST} first")
    if is_replica:
        yield Obstacle(f"{remote} is a replica", "use the address of its primary")
    if not asks_password and request.replicates:
        problem = f"{remote} asks for no password, so a clone of this cluster could consume its changes"
        yield Obstacle(problem, f"use scram-sha-256 or md5 for {remote.libpq['user']} in pg_hba.conf")


def of_names(source: Server, names: Sequence[tuple[str, str]]) -> Iterator[ObstacleOrNote]:
    """Yield the obstacles in the names of the databases at the source and at the target."""
    if not names:
        yield Obstacle(f"{source} has no database to move", "name one with --database")
    for old, new in names:
        if not Database(source, old).exists():
            yield Obstacle(f"{Database(source, old)} does not exist", "correct --database")
        elif new == "postgres" or new.startswith("template"):
            yield Obstacle(f"the target's database {new} belongs to the server", f"rename it: --database {old}=NAME")
    yield from _of_repetitions(names)


def _of_repetitions(names: Iterable[tuple[str, str]]) -> Iterator[ObstacleOrNote]:
    """Refuse a name that is used twice. Two databases with one target would replace each other's rows."""
    for side in zip(*dict.fromkeys(names), strict=True):
        for name in sorted({name for name in side if side.count(name) > 1}):
            yield Obstacle(f"the database {name} is named twice", "give each source its own target in --database")


def of_source(request: TransferRequest, source: ServerFacts, databases: Sequence[Database]) -> Iterator[ObstacleOrNote]:
    """Yield the obstacles and notes about the source as a whole."""
    with contextlib.suppress(psycopg.errors.InsufficientPrivilege):  # a service may hide them
        for (name,) in source.server.rows(ORIGINS):
            yield f"the replication origin {name} is not moved; its client must create it again, with its position"
    names = [database.name for database in databases]
    if request.replicates:
        yield from _of_publisher(source, len(databases))
        yield from _of_sessions(source)
        yield from capacity.of_standbys(source.server, source.settings)
    if request.way_back or request.replicates:
        found = (*_of_subscriber(request, source, len(databases)), *_of_writer(source, creates=False))
        yield from _of_way_back(request, found)
    yield from per_database.of_exclusions(request, databases)
    yield from logins.obstacles_at_source(request, source.server, names)
    if others := staying(source.server, names):
        yield f"these databases are not moved: {', '.join(others)}"
    yield from capacity.of_connections(source.server, source.service, source.settings)
    yield capacity.estimate(request, databases)


def of_link(request: TransferRequest, link: Link) -> CheckResult:
    """Check one database, after :func:`run` has passed."""
    return result_of(per_database.find(request, link))


def staying(source: Server, moved: Collection[str]) -> list[str]:
    """Return the databases that applications may use, and that are not moved."""
    others = [name for (name,) in source.rows(DATABASES) if name not in (*moved, *SERVICE_DATABASES)]
    return [name for name in others if name != "postgres" or _postgres_has_tables(source)]


def _postgres_has_tables(source: Server) -> bool:
    """True if the database ``postgres`` has tables of the user.

    In this cluster, that database has only the tables of the log.
    """
    with contextlib.suppress(psycopg.Error), contextlib.closing(Database(source, "postgres")) as database:
        return not source.is_local and any(not table.of_extension for table in tables.read(database))
    return False


def _of_links(transfer: Transfer, source: ServerFacts, target: ServerFacts, links: Sequence[Link]) -> CheckResult:
    request = transfer.request
    found: list[ObstacleOrNote] = [f"from {source} to {target.major} of {target.server}"]
    found += _of_age(target)
    found += _of_writer(target, creates=True)
    found += capacity.of_connections(target.server, target.service, target.settings)
    if request.replicates:
        found += _of_subscriber(request, target, len(links))
        found += _of_old_versions(request, source, target)
        found += capacity.of_turns(len(links), target.settings)
    if request.way_back or request.replicates:
        found += _of_way_back(request, (*_of_publisher(target, len(links)), *_of_programs(target)))
    for link in links:
        found += per_database.find(request, link)
    found += of_source(request, source, [link.source for link in links])
    found += _of_volume(target, links)
    present = {name for (name,) in target.server.rows("SELECT rolname FROM pg_roles")}
    found += logins.obstacles_at_target(transfer, links, present - roles.created(target.server))
    hidden = roles.without_password(links[0], request, [link.source.name for link in links])
    return replace(result_of(found), logins=hidden)


def _of_age(target: ServerFacts) -> Iterator[ObstacleOrNote]:
    version = ServerVersion.from_number(int(target.settings["server_version_num"]))
    if version.is_outdated:
        yield f"{target.server} runs PostgreSQL {version}, which lacks the fixes of {version.latest}"


def _of_old_versions(request: TransferRequest, source: ServerFacts, target: ServerFacts) -> Iterator[ObstacleOrNote]:
    if request.max_rate and target.major < rate.SINCE:
        yield Obstacle(
            f"PostgreSQL {target.major} cannot limit the rate of a copy",
            "omit --max-rate, or pass --no-max-rate if it is stored",
        )
    if source.server.is_local and source.major < replication.READ_ALL_SINCE:
        problem = f"PostgreSQL {source.major} has no role that lets the other server read all tables"
        yield Obstacle(problem, f"upgrade this cluster first, or {DUMP}")


def _of_programs(target: ServerFacts) -> Iterator[ObstacleOrNote]:
    """Require a pg_dump for the target's version.

    The way back ends if the target's definitions change, so they must be readable.
    """
    if not definitions.programs_for(target.server.programs, target.major):
        problem = f"this cluster's image has no pg_dump that reads PostgreSQL {target.major}"
        yield Obstacle(problem, f"use an image with PostgreSQL {target.major}")


def _of_volume(target: ServerFacts, links: Sequence[Link]) -> Iterator[ObstacleOrNote]:
    """Warn if the copy may not fit. This is only a note, because the source may be bloated and the volume may grow."""
    if target.server.is_local:
        waiting = (link.source for link in links if not link.target.has_state())
        size = sum(source.value("SELECT pg_database_size(current_database())") for source in waiting)
        if (free := shutil.disk_usage(target.settings["data_directory"]).free) < size:
            yield f"the copy needs about {readable(size)}, and only {readable(free)} are free: raise spec.volume.size"


def _of_publisher(facts: ServerFacts, databases: int) -> Iterator[ObstacleOrNote]:
    server = facts.server
    level = facts.settings["wal_level"]
    if level != "logical":
        otherwise = "" if server.is_local or DUMP in facts.service.logical else f"; or {DUMP}"
        yield Obstacle(f"wal_level of {server} is {level}", facts.service.logical + otherwise)
    for plugin in output_plugins.forbidden(facts.settings, ["pgoutput"]):
        yield Obstacle(f"{server} forbids the plugin {plugin}", f"add it to the parameter {output_plugins.PARAMETER}")
    if not facts.may_replicate:
        yield Obstacle(
            f"{facts.user} may not replicate from {server}", facts.service.replication.format(role=facts.role)
        )
    ours = databases + COPY_WORKERS
    running = min(databases, subscription_limit.MAX_ENABLED) + COPY_WORKERS
    yield from facts.at_least("max_replication_slots", ours + len(server.rows(OTHER_SLOTS, server.name)))
    yield from facts.at_least("max_wal_senders", running + server.rows(OTHER_SENDERS, server.name)[0][0])


def _of_subscriber(request: TransferRequest, facts: ServerFacts, databases: int) -> Iterator[ObstacleOrNote]:
    allowed = {facts.service.admin, "pg_create_subscription"}
    if not facts.is_superuser and allowed.isdisjoint(facts.groups):
        group = facts.service.admin or "pg_create_subscription"
        fix = f"GRANT {group} TO {facts.role}" if facts.service.admin or facts.major >= 16 else "connect as a superuser"
        yield Obstacle(f"{facts.user} may not create subscriptions in {facts.server}", fix)
    if not facts.server.is_local and not request.address:
        yield Obstacle(f"{facts.server} must connect to this cluster", "pass --address HOST:PORT")
    running = min(databases, subscription_limit.MAX_ENABLED) + COPY_WORKERS
    yield from facts.at_least("max_logical_replication_workers", running)
    # The launcher and extensions take some of the workers.
    yield from facts.at_least("max_worker_processes", running + 2)
    origins = "max_active_replication_origins" if facts.major >= 18 else "max_replication_slots"
    yield from facts.at_least(origins, databases + COPY_WORKERS)


def _of_writer(facts: ServerFacts, *, creates: bool) -> Iterator[ObstacleOrNote]:
    if creates and not facts.creates:
        problem = f"{facts.user} may not create databases and roles in {facts.server}"
        yield Obstacle(problem, f"ALTER ROLE {facts.role} CREATEDB CREATEROLE")
    try:
        facts.server.rows("SELECT set_config('session_replication_role', 'replica', true)")
    except psycopg.errors.InsufficientPrivilege:
        grant = f"GRANT SET ON PARAMETER session_replication_role TO {facts.role}"
        problem = f"{facts.user} may not turn off triggers in {facts.server}"
        yield Obstacle(problem, grant if facts.major >= 15 else "connect as the server's administrator")


def _of_way_back(request: TransferRequest, found: Iterable[ObstacleOrNote]) -> Iterator[ObstacleOrNote]:
    """Report what prevents the way back.

    Without ``way_back``, the obstacles are notes, because their fixes can need a restart before the switch.
    """
    if not request.replicates:
        yield Obstacle("the dump method has no way back", "pass --no-way-back")
        return
    for one in found:
        if isinstance(one, Obstacle) and request.way_back:
            yield Obstacle(f"for the way back: {one.problem}", f"{one.fix}; or pass --no-way-back")
        elif isinstance(one, Obstacle):
            yield f"if you want a way back (--way-back): {one}"


def _of_sessions(facts: ServerFacts) -> Iterator[ObstacleOrNote]:
    """Report the settings that endanger the replication. Replication connections get the settings of the user."""
    if facts.server.is_local:
        return
    query = (
        "SELECT name FROM pg_settings WHERE name IN ('statement_timeout', 'transaction_timeout') AND reset_val <> '0'"
    )
    for (name,) in facts.server.rows(query):
        yield Obstacle(f"{name} of {facts.server} would cancel the copy", f"ALTER ROLE {facts.role} SET {name} = 0")
    if facts.settings.get("max_slot_wal_keep_size") == "-1":
        yield f"set max_slot_wal_keep_size of {facts.server} to protect its disk even while this cluster is down"
