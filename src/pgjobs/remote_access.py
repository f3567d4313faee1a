"""How a copy marks and records the foreign data wrappers and the ``dblink`` that are turned off in it."""

from __future__ import annotations

from typing import Final, LiteralString

import msgspec

RECORD: Final = "pgherd.disabled_remote_access"
"""A setting of the database ``postgres``, with :data:`Record` as JSON. It reaches replicas and upgraded data."""
CLEAR_PASSWORDS = "PGHERD_CLEAR_PASSWORDS"
"""A pod's variable. If it is true, a clone starts without the passwords of its source."""
DBLINK = "dblink"
DBLINK_OFF: Final = "BEGIN RAISE 'dblink is disabled in this copy; see the condition Isolated'; END -- "
"""The body of a disabled function. The name of its C function follows."""
IS_DBLINK_OFF: LiteralString = "prosrc ~ '^BEGIN RAISE .dblink is disabled in this copy'"
ENABLE_DBLINK: LiteralString = (
    "UPDATE pg_proc SET prolang = 13, probin = '$libdir/dblink', prosrc = split_part(prosrc, ' -- ', 2) "  # noqa: S608
    f"WHERE {IS_DBLINK_OFF}"
)
"""Recreating the extension instead would drop its privileges, and the views that use it. Language 13 is C."""
DISABLED: LiteralString = f"""
SELECT (SELECT coalesce(array_agg(quote_ident(fdwname) ORDER BY fdwname), '{{}}')
        FROM pg_foreign_data_wrapper WHERE fdwhandler = 0),
       EXISTS (SELECT FROM pg_proc WHERE oid >= 16384 AND {IS_DBLINK_OFF})
"""  # noqa: S608
"""Returns the fields of :meth:`DisabledAccess.remaining` for one database."""


class DisabledAccess(msgspec.Struct, frozen=True):
    """The access that is off in one database. ``handlers`` maps each wrapper to its function, both quoted for SQL."""

    handlers: dict[str, str] = {}
    has_dblink: bool = False

    def __bool__(self) -> bool:
        return bool(self.handlers) or self.has_dblink

    def __or__(self, other: DisabledAccess) -> DisabledAccess:
        return DisabledAccess(self.handlers | other.handlers, self.has_dblink or other.has_dblink)

    def remaining(self, wrappers: list[str], has_dblink: bool) -> DisabledAccess:
        """Return the part that is still off, given the row of :data:`DISABLED`."""
        return DisabledAccess({name: one for name, one in self.handlers.items() if name in wrappers}, has_dblink)

    @property
    def names(self) -> list[str]:
        return [*(f"foreign tables of {name}" for name in self.handlers), *([DBLINK] if self.has_dblink else [])]

    @property
    def cure(self) -> list[str]:
        """The statements with which a superuser turns it on."""
        wrappers = [f"ALTER FOREIGN DATA WRAPPER {name} HANDLER {one}" for name, one in self.handlers.items()]
        return [*wrappers, *([ENABLE_DBLINK] if self.has_dblink else [])]


Record = dict[str, DisabledAccess]
"""By the name of the database."""


def read_record(text: str | None) -> Record:
    """Decode the value of :data:`RECORD`. An unreadable one is empty."""
    try:
        return msgspec.json.decode(text or "{}", type=Record)
    except msgspec.MsgspecError:
        return {}
