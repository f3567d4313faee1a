"""Keeps a load from moving an existing sequence back, whether it fails or commits.

No rollback undoes ``setval``, unless the transaction has rewritten the sequence first. That makes clients wait for
their next value, so it happens only before a statement that may set one.
"""

from __future__ import annotations

import re

from pgherd_instance.jobs.one_database.session import LoadSession
from pgherd_instance.postgres import sessions
from pgjobs.dumps.scripts import Statement
from pgjobs.sql_quoting import ascii_literal

_SETTABLE = """
SELECT c.oid, format('%I.%I', nspname, relname), seqincrement
FROM pg_sequence JOIN pg_class c ON c.oid = seqrelid JOIN pg_namespace n ON n.oid = relnamespace
WHERE relpersistence <> 't' AND has_sequence_privilege(seqrelid, 'UPDATE') AND has_schema_privilege(n.oid, 'USAGE')"""
_HAS_SETTERS = """
SELECT true FROM pg_proc p WHERE oid >= 16384 AND prokind <> 'a' AND CASE
  WHEN NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (p.tableoid, p.oid, 'e'))
  THEN pg_get_functiondef(oid) ~* 'setval|restart' END"""
_OF_PG_DUMP = re.compile(r"SELECT pg_catalog\.setval\(('(?:[^']|'')+'), -?\d+, (true|false)\)")
_MAY_SET = re.compile(r"(?i)setval|restart")


class Sequences:
    """The sequences that existed before the file ran. All methods raise psycopg.Error."""

    def __init__(self, session: LoadSession) -> None:
        self._session = session
        self._connection = session.connection
        self._unprotected = {oid: (name, step) for oid, name, step in self._connection.execute(_SETTABLE)}
        self._has_setters = bool(self._unprotected and sessions.value(self._connection, _HAS_SETTERS))
        self._positions: dict[tuple[str, int], tuple[int, bool]] = {}

    def protect_from(self, statement: Statement) -> None:
        """Take the sequences that this statement may set into the transaction."""
        if not self._unprotected:
            return
        if found := _OF_PG_DUMP.fullmatch(statement.text):
            [(oid,)] = self._connection.execute(f"SELECT {found[1]}::regclass::oid".encode(errors="surrogateescape"))
            self._protect({oid})
        elif _MAY_SET.search(statement.text) or self._has_setters:
            self._protect({oid for (oid,) in self._connection.execute("SELECT seqrelid FROM pg_catalog.pg_sequence")})
            self._unprotected.clear()  # the others were dropped

    def undo_rewinds(self) -> list[str]:
        """Restore the sequences that the file has moved back, and return their names."""
        rewound = []
        for (name, step), (value, is_called) in self._positions.items():
            new_value, is_called_now = self._position(name)
            advance = (new_value + step * is_called_now) - (value + step * is_called)
            if advance * step < 0:
                self._connection.execute("SELECT pg_catalog.setval(%s, %s, %s)", [name, value, is_called])
                rewound.append(name)
        return rewound

    def _protect(self, oids: set[int]) -> None:
        sequences = [self._unprotected.pop(oid) for oid in sorted(oids & self._unprotected.keys())]
        if sequences:
            rewrites = "".join(f"ALTER SEQUENCE {name} INCREMENT BY {step};" for name, step in sequences)
            self._session.run_as_superuser(f"DO {ascii_literal(f'BEGIN {rewrites} END')}")
            self._positions |= {(name, step): self._position(name) for name, step in sequences}

    def _position(self, name: str) -> tuple[int, bool]:
        [(value, is_called)] = self._connection.execute(f"SELECT last_value, is_called FROM {name}")  # noqa: S608
        return value, is_called
