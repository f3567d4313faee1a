"""Records the roles, databases and privileges that manifests have declared, so that they can be removed later.

Invariant: an item is recorded before the operator acts on it, and stays recorded until it is gone. A role that now
belongs to the configuration or to a team also leaves the record, so it is not dropped if these are briefly unreadable.
So do a role and a database that were handed over to a tenant.

The record is an annotation on the StatefulSet, like :mod:`pgherd.plan.comparison.managed_keys`. Database users cannot
write there. A comment or table in the database would let one role's owner get other roles dropped.
"""

from __future__ import annotations

import base64
import json
import zlib
from typing import Any

from pgherd.desired.context import Context
from pgherd.desired.databases.grants import desired_grants, kept_grants, left_grants
from pgherd.desired.databases.removal import DISABLE, KEEP, action, left, named_databases, named_roles, others_roles
from pgherd.errors import Fault, ManifestError
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.databases.contents import Contents
from pgherd.facts.databases.declared import Declared, Grant, OptionKind, RoleOption
from pgherd.facts.databases.schemas import Kind
from pgherd.facts.objects.view import View
from pgherd.facts.observed import Observed
from pgherd.plan.comparison.role_options import options_to_record
from pgherd.plan.steps import Manifest
from pgjobs.keys import DECLARED

LARGEST = 224 * 1024
"""Bytes for the record, of the 256 KiB that all annotations of an object may have."""
COMPRESSED = "zlib:"
"""Prefix of a record that is too large as JSON. Earlier releases read such a record as empty."""
_LARGEST_JSON = 32 * 1024 * 1024


def declared(view: View | None) -> Declared:
    """Read the record. An invalid record counts as empty, so that unmanaged objects are never touched.

    It also counts as empty if the Zalando operator has written the StatefulSet since. That operator keeps whatever is
    removed from the manifest.
    """
    text = view.metadata.annotations.get(DECLARED, "") if view is not None and not view.metadata.adoptable else ""
    try:
        record: Any = json.loads(_unpacked(text) or "{}")
        names = {name: frozenset(map(str, record.get(name, ()))) for name in ("roles", "databases", "closed")}
        grants = frozenset(_grant(*entry) for entry in record.get("grants", ()))
        options = frozenset(RoleOption(role, OptionKind(kind), name) for role, kind, name in record.get("options", ()))
        return Declared(**names, grants=grants, options=options)
    except (ValueError, AttributeError, TypeError, zlib.error):
        return Declared()


def with_declared(observed: Observed, ctx: Context, manifest: Manifest) -> Manifest:
    """Annotate the StatefulSet with the declared items, and with removed items that may still exist.

    Raises ManifestError if they do not fit.
    """
    record = _record(ctx, observed.catalogs if isinstance(observed.catalogs, Catalogs) else None)
    if not record:
        return manifest
    parts: dict[str, Any] = {name: sorted(getattr(record, name)) for name in ("roles", "databases", "closed")}
    parts["grants"] = [_entry(grant) for grant in sorted(record.grants)]
    parts["options"] = [[option.role, option.kind, option.name] for option in sorted(record.options)]
    text = _packed(json.dumps({name: part for name, part in parts.items() if part}, separators=(",", ":")))
    if len(text) > LARGEST:
        sizes = {"grants": len(record.grants), "users": len(record.roles), "databases": len(record.databases)}
        sizes["userOptions"] = len(record.options)
        field = f"spec.{max(sizes, key=sizes.__getitem__)}"
        fix = "list fewer, for example with privileges on all tables of a schema"
        raise ManifestError(f"postgresql {observed.key}", [Fault(field, "has more names than pgherd can record", fix)])
    metadata = manifest["metadata"]
    return {**manifest, "metadata": {**metadata, "annotations": {**metadata.get("annotations", {}), DECLARED: text}}}


def _packed(text: str) -> str:
    if len(text) <= LARGEST:
        return text
    return COMPRESSED + base64.b64encode(zlib.compress(text.encode())).decode()


def _unpacked(text: str) -> str:
    if not text.startswith(COMPRESSED):
        return text
    compressed = base64.b64decode(text.removeprefix(COMPRESSED))
    return zlib.decompressobj().decompress(compressed, _LARGEST_JSON).decode()


def _record(ctx: Context, catalogs: Catalogs | None) -> Declared:
    previous, gone = ctx.declared, left(ctx)
    grants = desired_grants(ctx).grants
    databases = named_databases(ctx).union(previous.databases if action(ctx, "databases") != KEEP else ())
    roles = named_roles(ctx).union(previous.roles - others_roles(ctx) if action(ctx, "roles") != KEEP else ())
    closed = previous.closed | (gone.databases if action(ctx, "databases") == DISABLE else frozenset())
    options = options_to_record(ctx, catalogs)
    if catalogs is None:
        return Declared(roles, databases, closed, grants | previous.grants, options)
    open_again = {name for name, facts in catalogs.databases.items() if facts.allows_connections} - gone.databases
    return Declared(
        roles=roles - (gone.roles - catalogs.roles.keys()) - gone.roles.intersection(catalogs.tenants),
        databases=databases - (gone.databases - (catalogs.databases.keys() - catalogs.tenant_databases.keys())),
        closed=(closed & catalogs.databases.keys()) - open_again,
        grants=grants | {grant for grant in previous.grants if not is_gone(ctx, catalogs, grant)},
        options=options,
    )


def is_gone(ctx: Context, catalogs: Catalogs, grant: Grant) -> bool:
    """True if nothing remains to be revoked for a privilege that is no longer listed."""
    if grant not in left_grants(ctx) or grant.database not in catalogs.databases:
        return True
    contents = catalogs.contents.get(grant.database)
    facts = contents.grants.get(grant) if isinstance(contents, Contents) else None
    if facts is None or not isinstance(contents, Contents):
        return False
    kept = [contents.grants[one].held for one in kept_grants(ctx, grant) if one in contents.grants]
    return facts.held <= sum(kept) and not facts.shared


def _entry(grant: Grant) -> list[str]:
    entry = [grant.database, grant.role, grant.schema, grant.name, grant.privilege]
    return entry if grant.kind is Kind.TABLES else [*entry, grant.kind]


def _grant(database: str, role: str, schema: str, name: str, privilege: str, kind: str = Kind.TABLES) -> Grant:
    return Grant(database, role, schema, name, privilege, Kind(kind))
