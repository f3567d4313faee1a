"""Finds what would prevent a transfer, each with its fix, and what the user should know. It changes nothing."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import psycopg
from psycopg import sql

from pgarchive.progress import duration, readable
from pgherd_instance.transfer import check_database, roles, services, tables
from pgherd_instance.transfer.check_database import DUMP, Finding
from pgherd_instance.transfer.sides import Link, Server, Transfer, first_line
from pgherd_instance.upgrade.obstacles import Obstacle

OLDEST = 10
SPEED = 30 * 2**20
"""Assumed bytes per second for the estimate, including indexes."""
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
OTHER_SENDERS = """
SELECT count(*) FROM pg_stat_replication WHERE NOT EXISTS (
  SELECT FROM pg_replication_slots WHERE active_pid = pid AND (strpos(slot_name, %s) = 1 OR slot_name ~ '_sync_'))
"""


@dataclass(frozen=True)
class Findings:
    """``logins`` maps each role that will have no password at the target to its flags."""

    obstacles: list[str]
    notes: list[str]
    logins: dict[str, list[str]]


@dataclass(frozen=True)
class _Facts:
    """What one server tells about itself and about the user."""

    server: Server
    service: services.Service
    settings: dict[str, str]
    user: str
    is_superuser: bool
    may_replicate: bool
    creates: bool
    groups: frozenset[str]

    @classmethod
    def of(cls, server: Server) -> _Facts:
        ((user, is_superuser, replicates, databases, creates_roles, groups),) = server.rows(RIGHTS)
        may_replicate = is_superuser or replicates or "rds_replication" in groups
        creates = is_superuser or (databases and creates_roles)
        settings = dict(server.rows(SETTINGS))
        return cls(server, services.of(server), settings, user, is_superuser, may_replicate, creates, frozenset(groups))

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


def run(transfer: Transfer) -> Findings:
    """Check both servers and each database."""
    try:
        with transfer.remote.connect() as session:
            asks_password = session.pgconn.used_password
    except psycopg.OperationalError as error:
        fix = "correct the URL, and allow this cluster's pods in the server's firewall and pg_hba.conf"
        return _findings([Obstacle(f"cannot connect to {transfer.remote}: {first_line(error)}", fix)])
    source, target = _Facts.of(transfer.source), _Facts.of(transfer.target)
    found = list(_of_servers(transfer, source, target))
    if not asks_password and transfer.request.replicates:
        problem = f"{transfer.remote} asks for no password, so a clone of this cluster could consume its changes"
        found.append(
            Obstacle(problem, f"use scram-sha-256 or md5 for {_Facts.of(transfer.remote).user} in pg_hba.conf")
        )
    if found:
        return _findings(found)
    with contextlib.ExitStack() as stack:
        links = [stack.enter_context(contextlib.closing(link)) for link in transfer.links()]
        return _of_links(transfer, source, target, links)


def _of_servers(transfer: Transfer, source: _Facts, target: _Facts) -> Iterator[Finding]:
    """Yield the obstacles that make further checks pointless."""
    if source.major < OLDEST:
        yield Obstacle(f"{source.server} runs PostgreSQL {source.settings['server_version']}", "upgrade it to 10 first")
    elif target.major < source.major:
        problem = f"{target.server} runs PostgreSQL {target.major}, which is older than the source's {source.major}"
        yield Obstacle(problem, f"use a target with version {source.major} or newer")
    if transfer.remote.rows("SELECT pg_is_in_recovery()") == [(True,)]:
        yield Obstacle(f"{transfer.remote} is a replica", "use the address of its primary")


def _of_links(transfer: Transfer, source: _Facts, target: _Facts, links: Sequence[Link]) -> Findings:
    request = transfer.request
    if not links:
        return _findings([Obstacle(f"{source.server} has no database to move", "name one with --database")])
    if absent := [link.source for link in links if not link.source.exists()]:
        return _findings([Obstacle(f"{one} does not exist", "correct --database") for one in absent])
    title = f" ({source.service.title})" if source.service.title else ""
    found: list[Finding] = [
        f"from PostgreSQL {source.major} of {source.server}{title} to {target.major} of {target.server}"
    ]
    found += _of_writer(target, creates=True)
    if request.replicates:
        found += _of_publisher(source, len(links))
        found += _of_subscriber(transfer, target, len(links))
        found += _of_sessions(source)
    if request.way_back:
        found += _of_way_back(transfer, source, target, len(links))
    for link in links:
        found += check_database.find(transfer, link)
    size = sum(sum(tables.sizes(link.source).values()) for link in links)
    estimate = f"{readable(size)} take about {duration(max(size / SPEED, 1))} at an assumed {readable(SPEED)}/s"
    found.append(estimate if request.replicates else f"{estimate}, and writes are stopped for the whole copy")
    if not request.is_export and source.is_superuser and source.major == target.major and not source.service.title:
        found.append("a standby cluster would work too: it copies the whole server and allows DDL (spec.standby)")
    present = {name for (name,) in target.server.rows("SELECT rolname FROM pg_roles")}
    wanted = [role for role in roles.read(links[0].source) if role.can_login]
    if kept := [role.name for role in wanted if role.name in present]:
        found.append(f"these roles exist at the target and keep their passwords there: {', '.join(kept)}")
    hidden = [role for role in wanted if role.name not in present and not role.password]
    if hidden:
        found.append(f"these roles need new passwords: {', '.join(role.name for role in hidden)}")
    return _findings(found, {role.name: list(role.flags) for role in hidden})


def _findings(found: Sequence[Finding], logins: dict[str, list[str]] | None = None) -> Findings:
    obstacles = dict.fromkeys(str(one) for one in found if isinstance(one, Obstacle))
    return Findings(list(obstacles), [one for one in found if isinstance(one, str)], logins or {})


def _of_publisher(facts: _Facts, databases: int) -> Iterator[Finding]:
    server, level = facts.server, facts.settings["wal_level"]
    if level != "logical":
        otherwise = "" if server.is_local or DUMP in facts.service.logical else f"; or {DUMP}"
        yield Obstacle(f"wal_level of {server} is {level}", facts.service.logical + otherwise)
    if not facts.may_replicate:
        yield Obstacle(
            f"{facts.user} may not replicate from {server}", facts.service.replication.format(role=facts.role)
        )
    ours = databases + COPY_WORKERS
    yield from facts.at_least("max_replication_slots", ours + len(server.rows(OTHER_SLOTS, server.name)))
    yield from facts.at_least("max_wal_senders", ours + server.rows(OTHER_SENDERS, server.name)[0][0])


def _of_subscriber(transfer: Transfer, facts: _Facts, databases: int) -> Iterator[Finding]:
    allowed = {facts.service.admin, "pg_create_subscription"}
    if not facts.is_superuser and allowed.isdisjoint(facts.groups):
        group = facts.service.admin or "pg_create_subscription"
        fix = f"GRANT {group} TO {facts.role}" if facts.service.admin or facts.major >= 16 else "connect as a superuser"
        yield Obstacle(f"{facts.user} may not create subscriptions in {facts.server}", fix)
    if not facts.server.is_local and not transfer.request.address:
        yield Obstacle(f"{facts.server} must connect to this cluster", "pass --address HOST:PORT")
    yield from facts.at_least("max_logical_replication_workers", databases + COPY_WORKERS)
    # The launcher and extensions take some of the workers.
    yield from facts.at_least("max_worker_processes", databases + COPY_WORKERS + 2)
    origins = "max_active_replication_origins" if facts.major >= 18 else "max_replication_slots"
    yield from facts.at_least(origins, databases + COPY_WORKERS)


def _of_writer(facts: _Facts, *, creates: bool) -> Iterator[Finding]:
    if creates and not facts.creates:
        problem = f"{facts.user} may not create databases and roles in {facts.server}"
        yield Obstacle(problem, f"ALTER ROLE {facts.role} CREATEDB CREATEROLE")
    try:
        facts.server.rows("SELECT set_config('session_replication_role', 'replica', true)")
    except psycopg.errors.InsufficientPrivilege:
        grant = f"GRANT SET ON PARAMETER session_replication_role TO {facts.role}"
        problem = f"{facts.user} may not turn off triggers in {facts.server}"
        yield Obstacle(problem, grant if facts.major >= 15 else "connect as the server's administrator")


def _of_way_back(transfer: Transfer, source: _Facts, target: _Facts, databases: int) -> Iterator[Finding]:
    if not transfer.request.replicates:
        yield Obstacle("the dump method has no way back", "omit --way-back")
        return
    found = (*_of_publisher(target, databases), *_of_subscriber(transfer, source, databases))
    for one in (*found, *_of_writer(source, creates=False)):
        if isinstance(one, Obstacle):
            yield Obstacle(f"for the way back: {one.problem}", f"{one.fix}; or omit --way-back")


def _of_sessions(facts: _Facts) -> Iterator[Finding]:
    """Replication connections get the settings of the user."""
    if facts.server.is_local:
        return
    query = (
        "SELECT name FROM pg_settings WHERE name IN ('statement_timeout', 'transaction_timeout') AND reset_val <> '0'"
    )
    for (name,) in facts.server.rows(query):
        yield Obstacle(f"{name} of {facts.server} would cancel the copy", f"ALTER ROLE {facts.role} SET {name} = 0")
    if facts.settings.get("max_slot_wal_keep_size") == "-1":
        yield f"set max_slot_wal_keep_size of {facts.server} to protect its disk even while this cluster is down"
