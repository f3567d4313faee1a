"""Limits on the number of objects that one manifest describes.

All clusters share the operator's memory, and a short manifest can describe many roles. So the objects are counted
before any is built.
"""

from __future__ import annotations

from pgherd.api.manifest.databases import PreparedDatabase, PreparedSchema
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.errors import Fault

MOST = 20_000
"""A manifest with more objects of one kind is refused."""
ADVISED = {"roles": 5000, "databases": 500, "schemas": 2000, "privileges": 5000}
"""A manifest with more gets a warning."""


def too_large(postgresql: Postgresql) -> list[Fault]:
    """Return an error for each kind of object that exceeds :data:`MOST`."""
    return [
        Fault(path, f"describes {count:,} {kind}, and the limit is {MOST:,}", _fix(kind))
        for kind, path, count in counts(postgresql)
        if count > MOST
    ]


def large(postgresql: Postgresql) -> list[Fault]:
    """Return a warning for each kind of object that exceeds :data:`ADVISED`."""
    return [
        Fault(
            path,
            f"describes more than {ADVISED[kind]:,} {kind}, so each change of this cluster is slow; "
            f"more than {MOST:,} are refused",
            _fix(kind),
        )
        for kind, path, count in counts(postgresql)
        if count > ADVISED[kind]
    ]


def _fix(kind: str) -> str:
    return f"create some of the {kind} with SQL, or use several clusters"


def counts(postgresql: Postgresql) -> list[tuple[str, str, int]]:
    """Return each kind of object, the field that describes most of them, and their number."""
    spec = postgresql.spec
    prepared = list((spec.prepared_databases or {}).values())
    parts = {
        "roles": {"users": len(spec.users or ()), "preparedDatabases": sum(map(_roles, prepared))},
        "databases": {"databases": len(spec.databases or ()), "preparedDatabases": len(prepared)},
        "schemas": {"preparedDatabases": sum(len(database.schemas or ()) for database in prepared)},
        "privileges": {"grants": sum(len(one.privileges) * len(one.tables or ("",)) for one in spec.grants or ())},
    }
    return [(kind, f"spec.{max(part, key=part.__getitem__)}", sum(part.values())) for kind, part in parts.items()]


def _roles(database: PreparedDatabase) -> int:
    """The database and each schema have an owner, a reader and a writer, and may have a user for each."""
    schemas = (database.schemas or {"": PreparedSchema()}).values()
    users = [database.default_users, *(one.default_users for one in schemas if one.default_roles is not False)]
    return sum(6 if has_users else 3 for has_users in users)
