"""The former version follows the new one, so that going back loses nothing.

When the new version takes over, both servers have the same rows. The new one gets slots of its own there, and this
file's :class:`Note` beside the data says where they begin. From then on the pod's supervisor keeps a program running
(:func:`main`) that starts the former server where nobody else reaches it, and lets it subscribe.

The way back ends with :func:`give_up`: when a table is defined anew, when the volume gets full, or when another member
leads, because slots belong to one server. The former data stay as they were then, until somebody confirms the upgrade.
"""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

import psycopg
from psycopg.conninfo import make_conninfo

from pgherd_instance.data import disk_space
from pgherd_instance.errors import InstanceError
from pgherd_instance.logical_upgrade import publisher, subscriber
from pgherd_instance.logical_upgrade.preparation import as_superuser, reach, server_beside
from pgherd_instance.server import connection, postmaster
from pgherd_instance.upgrade import journal, lock
from pgherd_instance.upgrade.place import Place, identifier, major_of
from pgherd_instance.upgrade.store import Store

logger = logging.getLogger(__name__)

PAUSE = 10.0
IS_REPLICA = "SELECT pg_catalog.pg_is_in_recovery()"


@dataclass(frozen=True)
class Note:
    """``folder`` beside the data folder has the former data; their subscriptions begin at ``position``."""

    folder: str
    position: str


def write(place: Place, note: Note) -> None:
    journal.durably(_file(place), json.dumps(asdict(note)))


def read(place: Place) -> Note | None:
    """None when no former data follow."""
    try:
        return Note(**json.loads(_file(place).read_text()))
    except OSError:
        return None


def forget(place: Place) -> None:
    """No former data follow any more."""
    _file(place).unlink(missing_ok=True)


def _file(place: Place) -> Path:
    return place.folder / lock.FOLLOWS


def main(_: Sequence[str]) -> int:
    """Runs until the way back ends, or the pod does. Returns the exit status of the program."""
    patroni = connection.patroni()
    place, store = Place.configured(patroni), Store(patroni)
    note = read(place)
    if note is None or lock.is_held(place.folder):
        return 0
    try:
        try:
            reason = _follow(place, store, note)
        except InstanceError as error:
            # The former server does not start, or cannot apply a change; unless the whole pod is ending.
            publisher.slots(make_conninfo(**connection.local()))
            reason = str(error)
    except psycopg.OperationalError as error:
        # The server may be starting, or ending; the supervisor tries again.
        logger.info("the former version does not follow now: %s", str(error).strip())
        return 1
    give_up(place)
    logger.warning("the way back ends: %s", reason)
    store.tell_former_data(major_of(place.data.with_name(note.folder)), _identifier(place, note), reason)
    return 0


def _follow(place: Place, store: Store, note: Note) -> str:
    """Returns why the way back ends."""
    primary, data = make_conninfo(**connection.local()), place.data.with_name(note.folder)
    if other := _other_leader(store):
        return other
    if not _takes_writes(primary):
        raise psycopg.OperationalError("the server is being promoted")
    version = major_of(data)
    settings = subscriber.settings(place, len(publisher.slots(primary)), version)
    with server_beside(place, data, as_superuser(place), settings) as socket:
        former = reach(place, socket)
        publisher.withdraw(former)
        subscriber.subscribe(former, primary, note.position, int(version))
        store.tell_former_data(version, _identifier(place, note), lock.FOLLOWING)
        while True:
            if changes := publisher.changes(primary):
                return changes[0]
            subscriber.check(former)
            subscriber.require_databases(former, primary)
            publisher.require_no_large_objects(primary)
            if other := _other_leader(store):
                return other
            if not disk_space.measure(data.parent).takes(0):
                return "the volume is almost full"
            time.sleep(PAUSE)


def _identifier(place: Place, note: Note) -> str:
    return identifier(place, place.data.with_name(note.folder))


def _other_leader(store: Store) -> str:
    """Empty while nobody leads: then this member may be the next one."""
    leader = store.look().leader
    return f"{leader.name} leads" if leader and leader.name not in ("", store.name) else ""


def _takes_writes(conninfo: str) -> bool:
    with publisher.connected(conninfo, "postgres") as server:
        return server.execute(IS_REPLICA).fetchone() == (False,)


def give_up(place: Place) -> None:
    """The former data follow no more. The pod's supervisor has their slots dropped."""
    note = read(place)
    forget(place)
    if note is not None:
        postmaster.end(place.data.with_name(note.folder), gently=True)
