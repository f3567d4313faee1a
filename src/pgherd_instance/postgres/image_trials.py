"""Tries on an empty server what a cluster's data needs: extension versions, libraries and locales.

The operator reads the needs from the running primary, and passes them in a variable.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

import msgspec
import psycopg
from psycopg import sql

from pgherd_instance.config.machine import has_locale
from pgherd_instance.postgres import sessions
from pgherd_instance.postgres.sessions import Session
from pgherd_instance.system.errors import ConfigurationError
from pgjobs.image_needs import NEEDS_VARIABLE, Need

UNLOADABLE = ("could not load library", "incompatible library", "could not access file")
"""Errors of ``LOAD`` that mean a broken library. A sound one may refuse, for example because it must be preloaded."""
_VERSION = """
SELECT default_version,
    %(version)s IN (SELECT v.version FROM pg_available_extension_versions() AS v WHERE v.name = e.name)
    OR EXISTS (SELECT FROM pg_extension_update_paths(e.name) WHERE source = %(version)s AND path IS NOT NULL)
FROM pg_available_extensions() AS e WHERE e.name = %(name)s
"""


def read_needs(variables: Mapping[str, str]) -> tuple[Need, ...]:
    """Return the needs. Raises ConfigurationError if the variable is malformed."""
    try:
        return msgspec.json.decode(variables.get(NEEDS_VARIABLE) or "[]", type=tuple[Need, ...])
    except msgspec.MsgspecError:
        raise ConfigurationError(NEEDS_VARIABLE, "is not a list of needs", "remove it from spec.env") from None


def problem(need: Need, connect: Callable[[], Session]) -> str:
    """Return why the server cannot provide this; empty if it can. Raises psycopg.Error if the server is gone.

    Each need gets a new session, because two versions of a library cannot be loaded into one.
    """
    if need.kind == "locale":
        return "" if has_locale(need.name) else f"{need}, which the image lacks"
    with connect() as server:
        try:
            if need.kind == "extension":
                return _extension_problem(need, server)
            if need.kind == "library":
                load(server, need.name)
            elif need.kind == "collation provider":
                create = "CREATE COLLATION pg_temp.tried (provider = {}, locale = 'und')"
                server.execute(sql.SQL(create).format(sql.Literal(need.name)))
        except psycopg.Error as error:
            message = sessions.message(error)
            return f"{need}, which the image lacks" if message.startswith(UNLOADABLE[-1]) else f"{need}: {message}"
    return ""


def load(server: Session, library: str) -> None:
    """Load the library. Raises psycopg.Error if it is missing or broken."""
    try:
        server.execute(sql.SQL("LOAD {}").format(sql.Literal(f"$libdir/{library}")))
    except psycopg.Error as error:
        if server.broken or str(error).startswith(UNLOADABLE):
            raise


def _extension_problem(need: Need, server: Session) -> str:
    """An image supports a version if it can install it, or update from it."""
    row = server.execute(_VERSION, {"name": need.name, "version": need.version}).fetchone()
    if row is None:
        return f"{need}, which the image lacks"
    default, is_supported = row
    return "" if is_supported else f"{need}, but the image has {default} and no update from {need.version}"
