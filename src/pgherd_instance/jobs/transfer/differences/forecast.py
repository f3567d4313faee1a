"""The differences that the check can know before the copy. They have the ids that the comparison will give them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import psycopg

from pgherd_instance.jobs.transfer.differences import intended, objects, of_database, store, verdicts
from pgherd_instance.jobs.transfer.differences.of_roles import Roles
from pgherd_instance.jobs.transfer.differences.review import ordered
from pgherd_instance.jobs.transfer.properties import roles, server_settings
from pgherd_instance.jobs.transfer.properties.ledger import Outcome
from pgherd_instance.jobs.transfer.properties.server_settings import Settings
from pgherd_instance.jobs.transfer.servers.sides import Database, Link, Transfer, first_line
from pgherd_instance.replication.properties import Key, Kind
from pgjobs.differences import Difference
from pgjobs.transfer import TransferRequest

SUPERUSER = "postgres"
"""The superuser of a new cluster."""


def of_transfer(transfer: Transfer, links: Sequence[Link]) -> list[Difference]:
    """Return the worker's list once there is one, because that is complete."""
    if (stored := store.read(transfer)) and all(link.target.has_state() for link in links):
        return list(stored.differences)
    return ordered(_before_copy(transfer, links))


def _before_copy(transfer: Transfer, links: Sequence[Link]) -> Iterator[Difference]:
    request = transfer.request
    names = [link.source.name for link in links]
    first = Settings.of(links[0])
    yield from server_settings.of_server(first)
    copied = None
    try:
        with (
            Database(transfer.target, "").with_new_session() as target,
            target.session.transaction(force_rollback=True),
        ):
            outcome = roles.copy_roles(Link(links[0].source, target), request, names, passwords=False)
        copied = Roles.of(request, links[0].source, outcome, names)
        yield from copied.differences(first.meaningful)
    except psycopg.Error as error:
        consequence = f"The list is complete only when the copy is ready. The target said: {first_line(error)}"
        yield Difference.of("", ["the roles"], "could not be tried", consequence, "", needs_acceptance=False)
    for link in links:
        yield from of_database.foresee(link, first if link is links[0] else Settings.of(link))
        yield from _of_database(link.source, copied)


def of_source(request: TransferRequest, databases: Sequence[Database]) -> list[Difference]:
    """Return what is known before the cluster exists: the objects that no copy has, and the powers that roles lose."""
    found = roles.read(databases[0])
    moved = {key: value for key, value in found.items() if key.name not in roles.POWERS or key.role == SUPERUSER}
    moved |= {Key(Kind.ATTRIBUTE, SUPERUSER, "SUPERUSER"): ""}
    created = frozenset(Key(Kind.ROLE, role) for role in roles.names(found) - {SUPERUSER})
    copied = Roles.of(request, databases[0], Outcome(found, moved, {}, created), [one.name for one in databases])
    powers = verdicts.grouped("", copied.lost_powers())
    return ordered([*powers, *(one for database in databases for one in _of_database(database, copied))])


def _of_database(source: Database, copied: Roles | None) -> Iterator[Difference]:
    yield from intended.staying_behind(source)
    yield from objects.foresee(source)
    yield from objects.subscriptions(source, None)
    if copied:
        yield from copied.in_database(source)
