"""The settings of the source server that change the meaning of queries. They become settings of the moved database.

PostgreSQL's own categories select them. A setting of the database needs no restart, and affects no other database.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

import psycopg
from psycopg.errors import CantChangeRuntimeParam

from pgherd_instance.jobs.transfer.servers.sides import Link, Server, first_line
from pgherd_instance.replication import Session, properties
from pgherd_instance.replication.limits import PARSING
from pgjobs.differences import Difference

VALUES = "SELECT name, setting, source, context, category FROM pg_catalog.pg_settings"
CUSTOM = """
SELECT name, setting FROM pg_file_settings
WHERE name ~ '[.]' AND applied AND lower(name) NOT IN (SELECT lower(name) FROM pg_settings)
"""
CATEGORIES = re.compile("Client Connection Defaults / (Statement Behavior|Locale and Formatting)|Version and Platform")
WITHOUT_MEANING = re.compile(
    r"(vacuum|transaction|gin|client|icu)_.*|.*_(timeout|tablespaces?|compression|access_method|warning)|lc_messages"
    r"|synchronize_seqscans|session_replication_role|default_transaction_read_only|event_triggers"
)
"""Members of these categories that only affect speed, storage, messages or one session."""
OF_OPERATORS = ("bg_mon.", "cnpg.", "extwlist.")
"""Prefixes of the custom settings with which an operator runs the source server."""
FOR_DATABASES = ("user", "superuser")
"""Values of ``pg_settings.context`` that ALTER DATABASE accepts."""
FEATURES = {
    "max_prepared_transactions": "PREPARE TRANSACTION fails at the target",
    "track_commit_timestamp": "pg_xact_commit_timestamp() fails at the target",
}
CAPACITIES = ("max_connections", "max_locks_per_transaction", "max_prepared_transactions")
OVERRIDDEN = ("database", "user", "database user", "client")
"""Values of ``pg_settings.source`` that hide the server's own value."""
UTC = re.compile(r"(etc/)?(utc|gmt0?|uct|universal|zulu)")


@dataclass(frozen=True)
class Setting:
    value: str
    origin: str
    context: str
    category: str


@dataclass(frozen=True)
class Settings:
    """The values that a new session gets on both servers. ``custom`` are the source's own, such as ``app.tenant``."""

    link: Link
    source: Mapping[str, Setting]
    target: Mapping[str, Setting]
    custom: Mapping[str, str]

    @classmethod
    def of(cls, link: Link) -> Settings:
        """Read the settings of both servers.

        Use new sessions, because a session keeps the settings of its role and database from its login.
        """
        with link.source.server.connect(link.source.name) as session:
            source = _read(session, link.source.server)
            custom = _custom(session)
        with link.target.server.connect() as session:
            return cls(link, source, _read(session, link.target.server), custom)

    @property
    def meaningful(self) -> set[str]:
        local = self.source if self.link.source.server.is_local else self.target
        chosen = (
            name for name, one in local.items() if CATEGORIES.match(one.category) and one.context in FOR_DATABASES
        )
        return {name for name in chosen if not WITHOUT_MEANING.fullmatch(name)}

    @property
    def differing(self) -> list[str]:
        """The names that both servers have with different values, unless these are the defaults of their versions."""
        pairs = ((name, one, self.target[name]) for name, one in sorted(self.source.items()) if name in self.target)
        return [
            name
            for name, old, new in pairs
            if old.origin not in OVERRIDDEN
            and (old.origin, new.origin) != ("default", "default")
            and (spelled(name, old.value) != spelled(name, new.value) or new.origin in OVERRIDDEN)
            and not (old.origin == "default" and new.origin in OVERRIDDEN)
        ]

    @property
    def moving(self) -> dict[str, str]:
        """The settings for the database. This cluster's custom settings configure its own extensions."""
        chosen = self.meaningful.intersection(self.differing).difference(PARSING)
        values = {name: properties.canonical(name, self.source[name].value) for name in sorted(chosen)}
        return values if self.link.source.server.is_local else {**self.custom, **values}


def _read(session: Session, server: Server) -> dict[str, Setting]:
    with session.transaction(force_rollback=True):
        session.execute("RESET ALL")
        if server.is_local:
            session.execute("SET LOCAL lc_messages = 'C'")  # the categories are translated
        rows = session.execute(VALUES).fetchall()
    return {name: Setting(*rest) for name, *rest in rows}


def _custom(session: Session) -> dict[str, str]:
    """Return the custom settings. Only a superuser can list them."""
    with contextlib.suppress(psycopg.errors.InsufficientPrivilege):
        return {name: value for name, value in session.execute(CUSTOM) if not name.startswith(OF_OPERATORS)}
    return {}


def spelled(name: str, value: str) -> str:
    """Return the same text for the different names of one time zone or locale."""
    if name == "TimeZone":
        return "utc" if UTC.fullmatch(value.lower()) else value.lower()
    if name.startswith("lc_"):
        locale = value.lower().replace("utf-8", "utf8")
        return "c" if locale in ("posix", "c.utf8") else locale
    return properties.canonical(name, value)


def refusals(settings: Settings) -> dict[str, str]:
    """Try each setting before the database exists, unless its value can name an object of that database."""
    refused = {}
    for name, value in settings.moving.items():
        if name != "default_text_search_config":
            try:
                settings.link.target.server.rows("SELECT set_config(%s, %s, true)", name, value)
            except (
                psycopg.DataError,
                psycopg.ProgrammingError,
                psycopg.NotSupportedError,
                CantChangeRuntimeParam,
            ) as error:
                refused[name] = first_line(error)
    return refused


def of_database(settings: Settings, refused: Mapping[str, str]) -> Iterator[Difference]:
    """Yield the settings that the database gets from the source server, and those that it should get."""
    name = settings.link.source.name
    moving = settings.moving
    meaningful = settings.meaningful
    for setting in sorted(meaningful.intersection(settings.differing) | moving.keys()):
        old = settings.source.get(setting)
        new = settings.target.get(setting)
        what = f"{old.value} at the source" if old and new else "set by the source server"
        it = [f"setting {setting}"]
        is_custom = setting not in meaningful
        if setting in moving and setting not in refused:
            instead = f" instead of the target server's {new.value}" if new else ""
            consequence = f"The database gets it as its own setting{instead}, so queries keep their meaning"
            yield Difference.of(name, it, what, consequence, "", needs_acceptance=False)
        else:
            reason = refused.get(setting, "it would change the copied rows")
            consequence = f"Queries can give other results, because the target does not get it: {reason}"
            fix = f"after the switch, set it with ALTER DATABASE … SET {setting}, or use a target that supports it"
            yield Difference.of(name, it, f"{what} only", consequence, fix, needs_acceptance=not is_custom)
    hidden = [one for one in meaningful if one in settings.source and "user" in settings.source[one].origin]
    if hidden:
        what = "the server's value cannot be read, because the role of the URL has its own"
        fix = "compare SHOW on both sides as another role"
        names = [f"setting {one}" for one in hidden]
        yield Difference.of(name, names, what, "Other roles may get another value", fix, needs_acceptance=False)


def of_server(settings: Settings) -> Iterator[Difference]:
    """Yield the other settings that applications can notice. They do not move."""
    is_import = settings.link.target.server.is_local
    place = "spec.postgresql.parameters" if is_import else "the target's configuration"
    tuning = [] if is_import else [*settings.custom]
    meaningful = settings.meaningful
    for name in settings.differing:
        old = settings.source[name]
        new = settings.target[name]
        it = [f"setting {name}"]
        fix = f"set {name} to {old.value} in {place}"
        if name in FEATURES and new.value in ("0", "off"):
            yield Difference.of("", it, "turned on only at the source", FEATURES[name], fix, needs_acceptance=True)
        elif name in CAPACITIES and int(new.value) < int(old.value):
            what = f"{old.value} at the source, and {new.value} at the target"
            yield Difference.of("", it, what, "Clients can reach the lower limit", fix, needs_acceptance=False)
        elif old.context == "user" and name not in meaningful and not name.startswith("transaction_"):
            tuning.append(name)
    if tuning:
        consequence = "Plans, limits and timeouts follow the target's configuration"
        names = [f"setting {name}" for name in tuning]
        fix = f"set those that you need in {place}"
        yield Difference.of("", names, "other values at the target", consequence, fix, needs_acceptance=False)
