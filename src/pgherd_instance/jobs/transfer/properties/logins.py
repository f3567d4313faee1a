"""Tries the applications' logins, so that a switch never sends them to a server that refuses them."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field

import psycopg

from pgherd_instance.jobs.transfer.servers.sides import Link, Server, Transfer, first_line
from pgherd_instance.postgres.obstacles import Obstacle
from pgjobs.transfer import TransferRequest


@dataclass(frozen=True)
class Login:
    """A login from the Secret ``secret``. ``database`` is its name at the source."""

    secret: str
    user: str
    password: str = field(repr=False)
    database: str


def of(request: TransferRequest, databases: Sequence[str]) -> list[Login]:
    """Return the logins for these databases of the source."""
    given = (Login(secret, user, password, name or databases[0]) for secret, user, password, name in request.logins)
    return [login for login in given if login.database in databases]


def obstacles_at_source(request: TransferRequest, source: Server, databases: Sequence[str]) -> Iterator[Obstacle]:
    """Try the logins at the source.

    A password that the source refuses must not become the role's password at the target.
    """
    for login in of(request, databases):
        if reason := _refusal(source, login, login.database):
            problem = f"{source} refuses the login in Secret {login.secret}: {reason}"
            yield Obstacle(problem, f"correct the Secret, or allow {login.user} in pg_hba.conf")


def obstacles_at_target(
    transfer: Transfer, links: Sequence[Link], only: Collection[str] | None = None
) -> Iterator[Obstacle]:
    """Try the logins of all roles, or of those in ``only``."""
    targets = {link.source.name: link.target for link in links}
    for login in of(transfer.request, list(targets)):
        if only is None or login.user in only:
            database = targets[login.database].name if only is None else "postgres"
            if reason := _refusal(transfer.target, login, database):
                problem = f"{transfer.target} refuses the login in Secret {login.secret}: {reason}"
                where = "; if the role has a Secret of its own, edit that" if transfer.target.is_local else ""
                yield Obstacle(problem, f"give {login.user} the same password there{where}")


def _refusal(server: Server, login: Login, database: str) -> str:
    try:
        conninfo = server.conninfo(database, user=login.user, **server.for_clients)
        psycopg.connect(conninfo, password=login.password).close()
    except psycopg.OperationalError as error:
        return first_line(error).rpartition("FATAL:")[2].strip()
    return ""
