"""Cuts a restored dump off from the servers that its source reaches, while it is loaded.

Invariant: a wrapper or ``dblink`` is off before the statement that follows its creation, and a subscription never
commits with its source's slot. The script itself does this, so it also holds if the job is killed.

A materialized view that needs such access stays empty. Any other statement that needs it fails the restore.
"""

from __future__ import annotations

import re
import secrets
from collections.abc import Collection, Iterable
from dataclasses import dataclass

from pgherd_instance.postgres import remote_access
from pgherd_instance.replication import subscriptions
from pgjobs.remote_access import DISABLED, IS_DBLINK_OFF, RECORD

_BRINGS_ACCESS = re.compile(
    r"CREATE (?:EXTENSION |FOREIGN DATA WRAPPER |FOREIGN TABLE .*\n    \"?program\"? '"
    r"|FUNCTION .*\n    AS '[^']*dblink[^']*'(?:, '\w+')?;\n\Z)",
    re.DOTALL,
)
_EMPTY = "left empty by pgherd: "
_EMPTY_VIEW = re.compile(rf"psql:<stdin>:\d+: [^:]+:  {_EMPTY}(.*)")
# A record that cannot be read or written must not undo the change that it describes.
_RECORDING = """
BEGIN
    SELECT split_part(one, '{name}=', 2) INTO recorded
    FROM pg_db_role_setting JOIN pg_database AS d ON d.oid = setdatabase, unnest(setconfig) AS one
    WHERE datname = 'postgres' AND setrole = 0 AND strpos(one, '{name}=') = 1;
    EXECUTE format('ALTER DATABASE postgres SET {name} = %L', {value});
EXCEPTION WHEN data_exception THEN NULL;
END;"""
_WITH_ACCESS = f"""coalesce(recorded, '{{}}') || jsonb_build_object(current_database(), jsonb_build_object(
    'handlers', coalesce(recorded -> current_database()::text -> 'handlers', '{{}}') || disabled,
    'has_dblink', EXISTS (SELECT FROM pg_proc WHERE {IS_DBLINK_OFF})))"""
_DISABLING = f"""
IF (SELECT oid FROM pg_database WHERE datname = current_database()) <> ALL (spared) THEN
    {remote_access.disabling_block()}
    IF disabled IS NOT NULL THEN {_RECORDING.format(name=RECORD, value=_WITH_ACCESS)} END IF;
END IF;"""  # noqa: S608
_DETACHING = f"""
WITH detached AS ({subscriptions.DISABLE % {"own": "false", "spared": "spared"}})
SELECT jsonb_agg(detached) INTO disabled FROM detached;
IF disabled IS NOT NULL THEN
    {_RECORDING.format(name=subscriptions.RECORD, value="coalesce(recorded, '[]') || disabled")}
END IF;"""  # noqa: S608
_UNLESS_CUT_OFF = f"""
EXCEPTION WHEN object_not_in_prerequisite_state OR raise_exception THEN
    IF (SELECT wrappers = '{{}}' AND NOT has_dblink FROM ({DISABLED}) AS off (wrappers, has_dblink)) THEN RAISE; END IF;
    RAISE WARNING '{_EMPTY}% in database %', substring(statement FROM 'VIEW (.*);'), current_database();"""  # noqa: S608


@dataclass(frozen=True)
class Isolation:
    """Edits the statements of a dump. The fields are the OIDs of what a running target has, which stays on."""

    databases: Collection[int] = ()
    subscriptions: Collection[int] = ()

    def edited(self, statement: str) -> str:
        """Return what runs in place of a statement of pg_dump."""
        if _BRINGS_ACCESS.match(statement):
            return statement + _block("", _DISABLING, self.databases)
        if statement.startswith("CREATE SUBSCRIPTION "):
            return _block(statement, _DETACHING, self.subscriptions)
        if statement.startswith("REFRESH MATERIALIZED VIEW "):
            return _block(statement, _UNLESS_CUT_OFF, ())
        return statement


def empty_views(output: Iterable[str]) -> list[str]:
    """Return the materialized views that stayed empty, each with its database, from the messages of psql."""
    return [found[1] for line in output if (found := _EMPTY_VIEW.fullmatch(line))]


def _block(statement: str, then: str, spared: Collection[int]) -> str:
    """Return one transaction. The statement stays as it is, because it has the encoding of its database."""
    outer, inner = (f"${name}_{secrets.token_hex(8)}$" for name in ("block", "statement"))
    variables = f"spared oid[] = '{{{','.join(map(str, spared))}}}'; disabled jsonb; recorded jsonb"
    body = f"DECLARE statement text = {inner}{statement}{inner}; {variables}; BEGIN EXECUTE statement; {then} END"
    return f"DO {outer} {body} {outer};\n"
