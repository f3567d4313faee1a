"""Decides how each statement of another server's dump runs in this database.

Invariants: the application's tables, rows and code are never skipped, and no text of the file runs as a superuser.
These rules are no defense against a hostile file. The privileges of the session are.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from msgspec import Struct

from pgjobs import spilo_objects
from pgjobs.dumps import column_versions, extensions, own_objects
from pgjobs.dumps.scripts import NO_COMMANDS, ScriptError, Statement
from pgjobs.sql_quoting import NAME, ascii_literal, identifier, unquoted

TARGET = """
SELECT json_build_object(
  'database', current_database(), 'role', current_user,
  'roles', ARRAY(SELECT rolname FROM pg_roles),
  'memberships', ARRAY(SELECT rolname FROM pg_roles WHERE pg_has_role(oid, 'USAGE') AND rolname <> current_user),
  'schemas', ARRAY(SELECT nspname FROM pg_namespace),
  'installed', ARRAY(SELECT extname FROM pg_extension),
  'permitted', ARRAY(
    SELECT name FROM pg_available_extension_versions v
    WHERE to_jsonb(v) ->> 'trusted' = 'true' OR current_setting('is_superuser')::bool
      OR name::text IN (
        SELECT regexp_split_to_table(setting, '[ ,"]+') FROM pg_settings s WHERE s.name = 'extwlist.extensions')))::text
"""
"""Returns the :class:`Target` of the session."""
TOLERATED = frozenset({"0A000", "0LP01", "22023", "3F000", "42501", "42601", "42704", "42883", "42P01", "58P01"})
"""SQLSTATEs that skip an optional statement: its object, privilege or value does not exist here, or is not ours."""
HARMLESS_COMMAND = re.compile(
    r"\\((un)?restrict \w+|set (ON_ERROR_STOP|QUIET|ECHO) \w+|(q?echo|timing|pset)\b[^\\]*)\s*"
)
CONNECT = re.compile(r"\\(c|connect) (?P<database>[^\\]+)|\\encoding SQL_ASCII")
"""pg_dump writes the second form before it connects to a database with an unusual name."""

_OWNER = re.compile(rf'(?i)(?:"[^"]*+"|\([^)]*+\)|(?!\sRENAME\s)[^,"(])*?\sOWNER\s+TO\s+({NAME})\s*\Z')
"""Matches an ``ALTER`` that does nothing else."""
_GRANTEE = re.compile(rf"(?i)\s(?:TO|FROM)\s+({NAME})(?:\s+WITH\s+GRANT\s+OPTION)?\s*\Z")
_SCHEMA = re.compile(rf"(?i)\sSCHEMA\s+(?:IF\s+NOT\s+EXISTS\s+)?({NAME})")
_NEW_SCHEMA = re.compile(rf"(?i)CREATE\s+SCHEMA\s+({NAME})(?:\s+AUTHORIZATION\s+({NAME}))?\s*")
_EXTENSION = re.compile(rf"(?i)CREATE\s+EXTENSION\s+(?:IF\s+NOT\s+EXISTS\s+)?({NAME})")
_DATABASE = re.compile(rf"(?i)\sDATABASE\s+({NAME})")
_SETUP = re.compile(r"(?i)SET\s|SELECT pg_catalog\.set_config\(")
_CLEANING = re.compile(
    r"DROP |ALTER [^\n]* DROP |SELECT pg_catalog\.lo_unlink|CREATE OR REPLACE VIEW \S+ AS\nSELECT\n +NULL"
)
EMPTY_PATH = "SELECT pg_catalog.set_config('search_path', '', false)"
_USUAL_PATH = """SELECT pg_catalog.set_config('search_path',
  concat_ws(', ', nullif(current_setting('search_path'), ''), 'public, heroku_ext'), false)"""
"""pg_dump empties the path to protect a superuser. That breaks functions and triggers with unqualified names."""
_OWNERS = "owners of the previous server"
_HELPERS = "helper objects of the previous server"

_TRIGGER_SWITCH = re.compile(rf"ALTER TABLE (?P<table>{NAME}(\.{NAME})?) (?P<verb>DISABLE|ENABLE) TRIGGER ALL")
"""A statement of ``pg_dump --disable-triggers``. It includes foreign keys, so even an owner may not run it."""
_TRIGGER_BLOCK = """
DECLARE
  target regclass = current_setting('pgherd.table')::oid;
BEGIN
  IF NOT (SELECT pg_has_role({role}, relowner, 'USAGE') FROM pg_class WHERE oid = target) THEN
    RAISE insufficient_privilege USING MESSAGE = format('must be owner of table %s', target);
  END IF;
  EXECUTE format('ALTER TABLE %s {verb} TRIGGER ALL', target);
END"""


class Target(Struct, frozen=True, kw_only=True):
    """The database before the file runs. ``role`` may create the ``permitted`` extensions itself."""

    database: str
    role: str
    roles: frozenset[str] = frozenset()
    memberships: frozenset[str] = frozenset()
    schemas: frozenset[str] = frozenset()
    installed: frozenset[str] = frozenset()
    permitted: frozenset[str] = frozenset()


@dataclass(frozen=True)
class Run:
    """Run the statement. ``optional`` is the reason to report if it fails in a :data:`TOLERATED` way."""

    statement: Statement
    optional: str = ""
    instead: str = ""
    """Our own text to run in its place."""
    as_superuser: bool = False

    @property
    def encoded(self) -> bytes:
        return (self.instead or self.statement.text).encode(errors="surrogateescape")


@dataclass(frozen=True)
class Skip:
    """Omit a statement. ``reason`` is empty if that makes no difference."""

    reason: str = ""


class Adaptation:
    """Adapts one file. ``is_recoded`` means that it is UTF-8 by now, whatever it declares."""

    def __init__(self, target: Target, *, is_recoded: bool) -> None:
        self._target = target
        self._is_recoded = is_recoded
        self._connected = ""
        self._has_log_tables = False
        self._dispensable = set(extensions.OF_THE_SERVER)
        self._source: str | None = None
        """The database of the file that has content."""
        self._postponed: dict[str, Statement] = {}
        """Schemas of helpers. They are created only if the application uses them too."""

    def of(self, statements: Iterable[Statement]) -> Iterator[Run | Skip]:
        """Yield the decisions. Raises ScriptError."""
        for statement in statements:
            decision = self._decide(statement)
            if isinstance(decision, Run) and not decision.optional and not _SETUP.match(statement.text):
                self._require_one_database(statement)
                yield from self._needed_schemas(statement)
            if switch := _TRIGGER_SWITCH.fullmatch(statement.text):
                yield Run(statement, instead=_table_lookup(switch))
                yield Run(statement, instead=_trigger_change(switch, self._target.role), as_superuser=True)
            else:
                yield decision

    def _decide(self, statement: Statement) -> Run | Skip:
        if statement.text.startswith("\\"):
            return self._command(statement)
        if statement.in_dump and self._source is None and _CLEANING.match(statement.text):
            return Skip()
        if statement.text == EMPTY_PATH:
            return Run(statement, instead=_USUAL_PATH)
        self._has_log_tables |= statement.words[:3] == ("create", "server", "pglog")
        if own_objects.is_about_one(statement.text, with_log_tables=self._has_log_tables):
            return Skip(_HELPERS)
        match statement.words:
            case ("set" | "reset", "session", "authorization", *_):
                return Skip(_OWNERS)
            case ("set", "client_encoding", *_) if self._is_recoded:
                return Skip()
            case ("set", "transaction_timeout" | "default_with_oids", *_) | ("comment", "on", "extension", *_):
                return Skip()
            case ("set", "default_tablespace", *_):
                return Run(statement, "tablespaces")
            case ("create" | "drop", "database", *_) | ("update", "pg_catalog", "pg_database", *_) | ("vacuum", *_):
                return Skip()
            case ("create", *_, "language", "plpgsql") if statement.words[-3] in ("create", "replace", "procedural"):
                return Skip()
            case ("alter", "database", *_) | ("comment", "on", "database", *_):
                return self._database_property(statement)
            case ("create", "extension", *_):
                return self._extension(statement)
            case ("create", "schema", *_):
                return self._schema(statement)
            case ("comment", "on", "schema", *_):
                return Skip() if self._is_given_schema(statement) else Run(statement)
            case ("grant" | "revoke", *_) | ("alter", "default", "privileges", *_):
                return self._privilege(statement)
            case ("alter", *_) if _OWNER.match(statement.text):
                return self._owner(statement)
        return without_column_version(statement)

    def _command(self, statement: Statement) -> Skip:
        if connect := CONNECT.fullmatch(statement.text):
            self._connected = connect["database"] or self._connected
        elif not HARMLESS_COMMAND.fullmatch(statement.text):
            raise ScriptError(f"line {statement.line}: {NO_COMMANDS}")
        return Skip()

    def _require_one_database(self, statement: Statement) -> None:
        if self._source not in (None, self._connected):
            raise ScriptError(f"line {statement.line}: a second database begins; dump each one with pg_dump")
        self._source = self._connected

    def _needed_schemas(self, statement: Statement) -> Iterator[Run]:
        for name in [name for name in self._postponed if name in statement.text]:
            yield Run(self._postponed.pop(name))

    def _database_property(self, statement: Statement) -> Run | Skip:
        reason = "settings and privileges of the previous database"
        is_ours = _name(_DATABASE, statement) == self._target.database and "owner" not in statement.words
        return Run(statement, reason) if is_ours else Skip(reason)

    def _extension(self, statement: Statement) -> Run | Skip:
        name, target = created_extension(statement), self._target
        if name in extensions.HARMLESS - target.permitted:
            text = extensions.creation(name, _name(_SCHEMA, statement) or "public", target.role)
            return Run(statement, instead=text, as_superuser=True)
        if name in target.installed:
            return Skip()
        return Run(statement, f"the extension {name}" if name in self._dispensable else "")

    def _schema(self, statement: Statement) -> Run | Skip:
        if not (found := _NEW_SCHEMA.fullmatch(statement.text)):
            return Run(statement)
        name = unquoted(found[1])
        if name == spilo_objects.SCHEMA:
            self._dispensable.add(spilo_objects.PYTHON)
        if name in self._target.schemas:
            return Skip()
        if found[2] and unquoted(found[2]) not in self._target.memberships:
            statement = replace(statement, text=f"CREATE SCHEMA {identifier(name)}")
        if name in own_objects.SCHEMAS:
            self._postponed[name] = statement
            return Skip()
        return Run(statement)

    def _is_given_schema(self, statement: Statement) -> bool:
        """True if the statement is about a schema that the file has not created."""
        name = _name(_SCHEMA, statement)
        is_about_schema = "schema" in statement.words and "in" not in statement.words
        return is_about_schema and (name in self._target.schemas or name in self._postponed)

    def _privilege(self, statement: Statement) -> Run | Skip:
        """A statement for several roles runs unchanged, because skipping it could leave a privilege to PUBLIC."""
        if not (grantee := _name(_GRANTEE, statement)):
            return Run(statement)
        if grantee != "public" and grantee not in self._target.roles:
            return Skip(f"privileges of the unknown role {grantee}")
        if " on database " in " ".join(statement.words):
            return self._database_property(statement)
        if self._is_given_schema(statement) and (grantee == "public" or statement.words[0] == "revoke"):
            return Skip("privileges on schemas that exist already")
        return Run(statement, "privileges that do not apply here")

    def _owner(self, statement: Statement) -> Run | Skip:
        owner = _name(_OWNER, statement)
        if owner == self._target.role or self._is_given_schema(statement):
            return Skip()
        return Run(statement, _OWNERS) if owner in self._target.memberships else Skip(_OWNERS)


def without_column_version(statement: Statement) -> Run | Skip:
    """Run the statement without the option that only some servers accept (:mod:`column_versions`)."""
    text = column_versions.without_version(statement.text)
    if text == statement.text:
        return Run(statement)
    return Run(replace(statement, text=text)) if text else Skip()


def created_extension(statement: Statement) -> str:
    """Return the name in a ``CREATE EXTENSION``; empty for any other statement."""
    return _name(_EXTENSION, statement) if statement.words[:2] == ("create", "extension") else ""


def _name(pattern: re.Pattern[str], statement: Statement) -> str:
    found = pattern.search(statement.text)
    return unquoted(found[1]) if found else ""


def _table_lookup(switch: re.Match[str]) -> str:
    """Return the statement that finds the table with the file's own ``search_path``."""
    return f"SELECT pg_catalog.set_config('pgherd.table', {ascii_literal(switch['table'])}::regclass::oid::text, true)"


def _trigger_change(switch: re.Match[str], role: str) -> str:
    """Return the statement with which a superuser switches the triggers of that table, if the role owns it."""
    return f"DO {ascii_literal(_TRIGGER_BLOCK.format(role=ascii_literal(role), verb=switch['verb']))}"
