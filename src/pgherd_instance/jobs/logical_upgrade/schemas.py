"""Compares the schemas of both versions at a switch, and carries new owners and refreshes to the other version.

Invariant: **a version takes over only if each other difference was accepted.** An upgrade accepts none, and a rollback
those that the user was shown. Event triggers cannot ensure this: ``REASSIGN OWNED`` fires none, and a superuser can
turn them off.

Two versions describe the same schema in different ways. So the other version's schema is recorded in the terms of the
serving one, at a point at which both are equal: on the physical copy before its upgrade, and on the new version before
its first client. The comparison runs while clients work. The pause repeats it only if a fingerprint has changed.
"""

from __future__ import annotations

import contextlib
import hashlib
import shutil
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import msgspec
import psycopg
from psycopg import sql
from psycopg.conninfo import conninfo_to_dict

from pgherd_instance.jobs.logical_upgrade import definitions, publisher, views
from pgherd_instance.jobs.logical_upgrade.definitions import Owners
from pgherd_instance.jobs.logical_upgrade.views import ViewState
from pgherd_instance.jobs.transfer.servers.sides import Database, Server, first_line
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system import whole_files
from pgherd_instance.system.errors import FixableError
from pgjobs.cutover import ANY_CHANGES, changes_id
from pgjobs.session_options import USUAL_ISOLATION

NAMED = 5
ATTEMPTS = 3
"""Comparisons of a database whose catalogs change meanwhile. PostgreSQL names objects without the snapshot."""
OWNERS_AT_ONCE = 50
"""Each object takes a lock until its transaction ends."""
UNRECORDED = "the schema was not recorded, so any change of it and any refresh of a materialized view is unknown"


class State(msgspec.Struct, kw_only=True):
    """The last comparison of one database. It holds while the database has this ``fingerprint``."""

    fingerprint: str = ""
    changes: list[str] = []
    owners: dict[str, Owners] = {}
    """An object stays here once its owner has changed, because a switch that failed may have carried that."""
    views: dict[str, ViewState] = {}
    """The views as of the last refresh that the other version has."""
    settings: dict[str, str] = {}


@dataclass(frozen=True)
class Comparison:
    """The result for one database. ``refreshed`` are the views that the other version must refresh."""

    state: State
    refreshed: dict[str, ViewState]


@dataclass(frozen=True)
class Record:
    """The recorded schema of the server with this major version."""

    layout: InstanceLayout
    major: str

    def take(self, conninfo: str) -> None:
        """Record all databases."""
        for database in _databases(conninfo):
            self.take_of(database)

    def take_of(self, database: Database) -> None:
        state = self.state(database.name)
        whole_files.write_durably(self._file(database.name, ".gz"), definitions.record(database))
        self.save(database.name, State(views=views.read(database, state.views if state else None)))

    def compare(self, conninfo: str, *, is_serving: bool) -> dict[str, Comparison]:
        """Compare each database with its record, and change no file. A private server is not ``is_serving``."""
        return {database.name: self._compare(database, is_serving=is_serving) for database in _databases(conninfo)}

    def _compare(self, database: Database, *, is_serving: bool) -> Comparison:
        state = self.state(database.name)
        if state is None:
            return Comparison(State(changes=[UNRECORDED]), {})
        known = {name: Owners(one.recorded, one.recorded) for name, one in state.owners.items()}
        for _ in range(ATTEMPTS):
            fingerprint = definitions.fingerprint(database)
            if fingerprint == state.fingerprint:
                break
            state.changes, owners = definitions.compare(database, self._file(database.name, ".gz").read_bytes())
            state.fingerprint, state.owners = fingerprint, known | owners
            if not state.changes:
                break
        if is_serving:
            state.settings = views.client_settings(database)
        refreshed: dict[str, ViewState] = {}
        for name, view in views.read(database, state.views).items():
            (state.views if state.views[name].content == view.content else refreshed)[name] = view
        return Comparison(state, refreshed)

    def state(self, database: str) -> State | None:
        try:
            return msgspec.json.decode(self._file(database, ".json").read_bytes(), type=State)
        except FileNotFoundError:
            return None

    def save(self, database: str, state: State) -> None:
        if self._file(database, ".gz").exists():
            whole_files.write_durably(self._file(database, ".json"), msgspec.json.encode(state))

    def _file(self, database: str, suffix: str) -> Path:
        return _folder(self.layout) / f"{self.major}-{hashlib.sha256(database.encode()).hexdigest()[:16]}{suffix}"


@dataclass(frozen=True)
class Switch:
    """A switch from the major version ``source`` to ``target``. Its methods raise InstanceError or psycopg.Error."""

    layout: InstanceLayout
    source: str
    target: str

    @property
    def is_rollback(self) -> bool:
        return int(self.target) < int(self.source)

    def compare(self, conninfo: str, *, is_serving: bool) -> dict[str, Comparison]:
        """Compare the source at ``conninfo`` with the target, and refuse differences that were not accepted."""
        record = Record(self.layout, self.source)
        found = record.compare(conninfo, is_serving=is_serving)
        for database, comparison in found.items():
            if comparison.state != record.state(database):
                record.save(database, comparison.state)
        listed = changes(found)
        if not listed or (self.is_rollback and _accepted(self.layout) in (ANY_CHANGES, changes_id(listed))):
            return found
        named = "; ".join(listed[:NAMED]) + (f"; and {len(listed) - NAMED} more" if len(listed) > NAMED else "")
        if self.is_rollback:
            fix = f"pgherd upgrade --back lists them and asks again, or give the Revert undo: {changes_id(listed)}"
            raise FixableError(f"the rollback would undo changes of the schema that were not accepted: {named}", fix)
        raise FixableError(f"the schema has changed since the new version was copied: {named}", "upgrade again")

    def refresh_views(
        self, conninfo: str, found: dict[str, Comparison], seconds: float, begins: Callable[[str], None]
    ) -> None:
        """Repeat the refreshes in the target at ``conninfo``, which has all rows from before the comparison.

        ``seconds`` is the limit for all of them. ``begins`` gets the name of each view.
        """
        deadline = time.monotonic() + seconds
        for name, comparison in found.items():
            if not comparison.refreshed:
                continue
            with contextlib.closing(Database(_server(conninfo), name)) as database:
                for view, state in comparison.refreshed.items():
                    begins(it := f"materialized view {'.'.join(state.parts)} of database {name}")
                    try:
                        views.refresh(database, state, comparison.state.settings, deadline - time.monotonic())
                    except psycopg.errors.QueryCanceled:
                        problem = f"{it} was not refreshed in PostgreSQL {self.target} within {seconds:.0f} s"
                        raise FixableError(problem, "do not refresh it during the switch, and try again") from None
                    except psycopg.Error as error:
                        problem = f"{it} cannot be refreshed in PostgreSQL {self.target}: {first_line(error)}"
                        fix = f"in database {name}, run REFRESH MATERIALIZED VIEW {view} WITH NO DATA, and try again"
                        raise FixableError(problem, fix) from None
                    comparison.state.views[view] = state
                Record(self.layout, self.source).save(name, comparison.state)
                self._record_views(database)

    def _record_views(self, database: Database) -> None:
        """Keep a rollback from repeating these refreshes."""
        record = Record(self.layout, self.target)
        if not self.is_rollback and (state := record.state(database.name)):
            record.save(database.name, State(views=views.read(database, state.views)))

    def copy_owners(self, conninfo: str, found: dict[str, Comparison]) -> None:
        """Give the objects of the target at ``conninfo`` their current owners. It must have these roles."""
        for name, comparison in found.items():
            if not comparison.state.owners:
                continue
            # The sequence of a column can only follow its table.
            owners = sorted(comparison.state.owners.items(), key=lambda one: one[0].startswith("SEQUENCE "))
            statements = [f"ALTER {it} OWNER TO {sql.Identifier(one.current).as_string()}" for it, one in owners]
            with contextlib.closing(Database(_server(conninfo), name)) as database:
                for begin in range(0, len(statements), OWNERS_AT_ONCE):
                    database.session.execute("; ".join(statements[begin : begin + OWNERS_AT_ONCE]).encode())
                if not self.is_rollback:
                    Record(self.layout, self.target).take_of(database)


def changes(found: dict[str, Comparison]) -> list[str]:
    """Return the differences that a switch does not carry."""
    return [f"database {name}: {change}" for name, one in found.items() for change in one.state.changes]


def accept(layout: InstanceLayout, accepted: str) -> None:
    """Let the next rollback undo these changes (:attr:`pgjobs.cutover.RollbackArguments.undo`)."""
    whole_files.write(_folder(layout) / "accepted", accepted)


def _accepted(layout: InstanceLayout) -> str:
    try:
        return (_folder(layout) / "accepted").read_text()
    except FileNotFoundError:
        return ""


def delete_records(layout: InstanceLayout) -> None:
    shutil.rmtree(_folder(layout), ignore_errors=True)


def _folder(layout: InstanceLayout) -> Path:
    return layout.directory / "schemas"


def _server(conninfo: str) -> Server:
    libpq = {key: str(value) for key, value in conninfo_to_dict(conninfo).items()}
    options = f"-c search_path=pg_catalog {USUAL_ISOLATION}"
    return Server({**libpq, "options": options}, "pgherd", Path(), is_local=True)


def _databases(conninfo: str) -> Iterator[Database]:
    """Yield each database, including the template, which is not replicated. Each is closed before the next."""
    server = _server(conninfo)
    for name in publisher.databases(conninfo, with_template=True):
        with contextlib.closing(Database(server, name)) as database:
            yield database
