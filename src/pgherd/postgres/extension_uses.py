"""Finds what would break on a server if extension images were removed.

The server lists the files that only these images provide (``pgherd_instance.postgres.extended_installation``). A server
without that list has none of them.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from pgherd.api.manifest.extensions import Extension
from pgherd.postgres.connection import Address, Connection, connect, fetch
from pgjobs.declared import NOTHING, Declared

_PROVIDED = """
SELECT pg_read_file(file) FROM pg_config, concat(setting, '/declared-extensions.json') AS file
WHERE name = 'SHAREDIR' AND (pg_stat_file(file, true)).size > 0
"""
DATABASES = "SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1"
RUNNING = "the parameter shared_preload_libraries"
LOADED = """
SELECT 'the parameter ' || name, setting FROM pg_settings WHERE name LIKE '%%\\_preload\\_libraries'
UNION SELECT 'ALTER SYSTEM SET ' || name, setting FROM pg_file_settings
WHERE name LIKE '%%\\_preload\\_libraries' AND sourcefile LIKE '%%/postgresql.auto.conf'
UNION SELECT split_part(setting, '=', 1) || ' of ' || concat_ws(' in ', 'role ' || rolname, 'database ' || datname),
    split_part(setting, '=', 2)
FROM pg_db_role_setting LEFT JOIN pg_roles ON pg_roles.oid = setrole
    LEFT JOIN pg_database ON pg_database.oid = setdatabase, unnest(setconfig) AS setting
WHERE setting ~ '^\\w+_preload_libraries='
UNION SELECT 'replication slot ' || slot_name, plugin::text FROM pg_replication_slots WHERE plugin IS NOT NULL
ORDER BY 1
"""
"""Returns each setting or slot that loads libraries, and their names."""
_FUNCTIONS = """
SELECT min(proname::text), probin FROM pg_proc
WHERE probin IS NOT NULL AND NOT EXISTS (
    SELECT FROM pg_depend WHERE classid = 'pg_proc'::regclass AND objid = pg_proc.oid AND deptype = 'e'
) GROUP BY probin ORDER BY 1
"""


@dataclass(frozen=True)
class _Use:
    """``kind`` is ``extensions`` or ``libraries``. ``edit`` is needed first, if the manifest declares the use."""

    kind: str
    name: str
    user: str
    edit: str = ""

    def __str__(self) -> str:
        use = f"{self.user} {'has the extension' if self.kind == 'extensions' else 'needs the library'} {self.name}"
        return f"{use} (first {self.edit})" if self.edit else use


async def read_uses(
    address: Address, removed: Sequence[Extension], libraries: str, declared: Declared = NOTHING
) -> Mapping[str, Sequence[str]]:
    """Return entry name → its uses, for the ``removed`` entries that have any.

    ``libraries`` are those that the manifest's parameters load. Raises Unreachable or DatabaseError.
    """
    async with connect(address) as connection:
        provided: Mapping[str, Mapping[str, Sequence[str]]]
        provided = next((json.loads(text) for (text,) in await fetch(connection, _PROVIDED)), {})
        if not any(one.name in provided for one in removed):
            return {}
        databases = [name for (name,) in await fetch(connection, DATABASES)]
        loaded = [("spec.postgresql.parameters", libraries), *await fetch(connection, LOADED)]
    edits = {f"replication slot {name}": edit for name, edit in declared.slots.items()}
    uses = [replace(use, edit=edits.get(user, "")) for user, names in loaded for use in _libraries(user, names)]
    for database in databases:
        async with connect(replace(address, database=database)) as connection:
            uses += await _inside(connection, database, declared.extensions.get(database, {}))
    staying = [files for name, files in provided.items() if name not in {one.name for one in removed}]
    uses = [use for use in uses if not any(use.name in files[use.kind] for files in staying)]
    found = {one.name: list(_of(one, provided[one.name], uses)) for one in removed if one.name in provided}
    return {name: texts for name, texts in found.items() if texts}


def _of(entry: Extension, files: Mapping[str, Sequence[str]], uses: Sequence[_Use]) -> Iterator[str]:
    """Yield the uses of one entry. Its own ``preload`` is no use, because that is removed with it."""
    for use in uses:
        if use.name in files[use.kind] and not (use.user == RUNNING and use.name in (entry.preload or ())):
            yield str(use)


async def _inside(connection: Connection, database: str, edits: Mapping[str, str]) -> list[_Use]:
    names = await fetch(connection, "SELECT extname FROM pg_extension ORDER BY 1")
    uses = [_Use("extensions", name, f"database {database}", edits.get(name, "")) for (name,) in names]
    for function, library in await fetch(connection, _FUNCTIONS):
        uses += _libraries(f"function {function} in database {database}", library)
    return uses


def _libraries(user: str, names: str) -> Iterator[_Use]:
    for name in names.split(","):
        yield _Use("libraries", name.strip(' "').rpartition("/")[2].removesuffix(".so"), user)
