"""Keys of a role's Secret that an application can use without building a connection string.

Invariants:

* ``dbname`` is chosen once. A later change of the manifest never sends an application to another database. The user may
  edit it, and the URIs follow.
* A value that pgherd would not have written belongs to the user, and is neither changed nor removed.
* The form of a key never changes, because some driver would reject the new one. Other parameters get another key.
* Updating the operator does not change a Secret that has the plain keys, because some tools restart applications then.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from urllib.parse import quote, unquote

from pgherd.desired.context import Context
from pgherd.desired.databases.prepared import prepared_databases, roles_of
from pgherd.desired.databases.removal import named_databases
from pgherd.desired.databases.secrets import RoleOrigin, RoleSecret, encoded, encoded_secret
from pgherd.desired.databases.uri_variants import EDITIONS, VARIANTS
from pgherd.desired.databases.uri_variants import POOLER as POOLER
from pgherd.desired.manifest import Manifest
from pgherd.desired.names import ServiceRole, pooler_name, service_name
from pgherd.desired.per_context import per_context
from pgherd.desired.poolers.settings import poolers
from pgherd.desired.server_certificate import server_tls
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.secret import Secret
from pgjobs.keys import CONNECTION_KEYS

Changes = dict[str, Secret | str | None]

PORT = "5432"
_PLAIN = ("uri", "jdbc-uri", "pgpass")
_ENCODED = r"[\w.~%-]*"
_PLACE = f"(?P<host>[^:]*):{PORT}"
_FORMS = {
    "host": re.compile("(?P<host>.*)"),
    "uri": re.compile(rf"postgresql://{_ENCODED}:{_ENCODED}@{_PLACE}/(?P<database>{_ENCODED})\?sslmode=require"),
    "jdbc-uri": re.compile(
        rf"jdbc:postgresql://{_PLACE}/{_ENCODED}\?user={_ENCODED}&password={_ENCODED}&sslmode=require"
    ),
    "pgpass": re.compile(rf"(?s){_PLACE}:\*:.*\n"),
}
"""They fit every host. Patterns for each cluster would overflow the cache of ``re``, and be compiled in each pass."""


def with_connection_keys(ctx: Context, secret: RoleSecret, manifest: Manifest) -> Manifest:
    """Return the manifest of a new Secret with these keys."""
    login = ctx.credentials[secret.role]
    return {**manifest, "data": {**manifest["data"], **_changes(ctx, secret, {}, login.username, login.password)}}


def key_changes(ctx: Context, secret: RoleSecret, live: SecretObject, username: str, password: Secret) -> Changes:
    """Return the merge patch that makes the ``data`` of a Secret match this login. Empty if it matches."""
    if live.immutable:
        return {}
    present = {key: value.reveal() for key, value in live.data.items()}
    changes = _changes(ctx, secret, present, username, password)
    newer = {key for edition in EDITIONS if edition.keys().isdisjoint(present) for key in edition}
    can_wait = all(key.removeprefix(POOLER) in newer and key not in present for key in changes)
    if can_wait and live.metadata.annotations.get(CONNECTION_KEYS) != "true":
        return {}
    return changes if _accepts_keys(live) else {key: value for key, value in changes.items() if key in present}


def _accepts_keys(live: SecretObject) -> bool:
    """False if keys must not be added. Another controller would remove them again, without end."""
    is_controlled = any(owner.controller and owner.kind != "postgresql" for owner in live.metadata.owner_references)
    return not is_controlled and live.metadata.annotations.get(CONNECTION_KEYS) != "false"


def _changes(ctx: Context, secret: RoleSecret, present: Mapping[str, str], username: str, password: Secret) -> Changes:
    direct, pooler = (
        f"{name}.{ctx.namespace}.svc"
        for name in (service_name(ctx, ServiceRole.MASTER), pooler_name(ctx, ServiceRole.MASTER))
    )
    database = present.get("dbname") or _database_in(present.get("uri", ""), direct) or default_database(ctx, secret)
    can_verify = has_authority(ctx)
    changes: Changes = {} if present.get("dbname") else {"dbname": encoded(database)}
    for prefix, host, is_desired in (("", direct, True), (POOLER, pooler, ServiceRole.MASTER in poolers(ctx))):
        if not is_desired and not any(key.startswith(prefix) for key in present):
            continue
        written_for = _written_for(present, prefix) or host
        for key, value in connection_values(host, database, username, password.reveal()).items():
            verifies = key in VARIANTS and VARIANTS[key].verifies
            is_usable = is_desired and (can_verify or not verifies)
            old, new = present.get(prefix + key), value if is_usable else None
            if old == new or (old is not None and not _is_ours(key, old, written_for)):
                continue
            if new is None:
                changes[prefix + key] = None
            else:
                changes[prefix + key] = encoded(new) if key in ("host", "port") else encoded_secret(Secret(new))
    return changes


def has_authority(ctx: Context) -> bool:
    """True if clients can verify the server with a CA."""
    tls = server_tls(ctx.postgresql, ctx.config)
    return tls is not None and bool(tls.secret_name and tls.ca_file)


def _written_for(present: Mapping[str, str], prefix: str) -> str:
    """Return the host of a complete set of pgherd's keys. In a copied Secret, it is that of another cluster."""
    host = present.get(f"{prefix}host", "")
    return host if all(_is_ours(key, present.get(prefix + key, ""), host) for key in _PLAIN) else ""


def default_database(ctx: Context, secret: RoleSecret) -> str:
    """Return a database that the role owns or has privileges in, else the manifest's only one, else ``postgres``."""
    if secret.origin in (RoleOrigin.SYSTEM, RoleOrigin.POOLER):
        return "postgres"
    named = named_databases(ctx)
    return _own_databases(ctx).get(secret.role, next(iter(named)) if len(named) == 1 else "postgres")


@per_context
def _own_databases(ctx: Context) -> Mapping[str, str]:
    """Return the first database of each role: one that it owns, a prepared one, one of its privileges or groups."""
    spec, prepared = ctx.postgresql.spec, prepared_databases(ctx).databases
    own = [(owner, name) for name, owner in sorted((spec.databases or {}).items())]
    own += [(role.name, database.name) for database in prepared for role in roles_of(database)]
    own += [(grant.role, grant.database) for grant in spec.grants or ()]
    first = dict(reversed(own))
    for role, options in (spec.user_options or {}).items():
        if shared := next((first[group] for group in options.groups if group in first), ""):
            first.setdefault(role, shared)
    return first


def connection_values(host: str, database: str, username: str, password: str) -> dict[str, str]:
    """Return the keys for one host, in clear text."""
    path, user, secret = (quote(text, safe="") for text in (database, username, password))
    login = ":".join(text.replace("\\", "\\\\").replace(":", "\\:") for text in (username, password))
    values = {
        "host": host,
        "port": PORT,
        "uri": f"postgresql://{user}:{secret}@{host}:{PORT}/{path}?sslmode=require",
        "jdbc-uri": f"jdbc:postgresql://{host}:{PORT}/{path}?user={user}&password={secret}&sslmode=require",
        "pgpass": f"{host}:{PORT}:*:{login}\n",
    }
    return values | {key: variant.of(values[variant.plain]) for key, variant in VARIANTS.items()}


def _is_ours(key: str, value: str, host: str) -> bool:
    """True if the value is one that :func:`connection_values` gives for some login and database."""
    if (variant := VARIANTS.get(key)) is not None:
        plain = variant.original(value)
        return variant.of(plain) == value and _is_ours(variant.plain, plain, host)
    if key == "uri":
        return bool(_database_in(value, host))
    if key == "port":
        return value == PORT
    match = _FORMS[key].fullmatch(value)
    return match is not None and match["host"] == host


def _database_in(uri: str, host: str) -> str:
    """Return the database of a URI that has pgherd's form; otherwise an empty string."""
    match = _FORMS["uri"].fullmatch(uri)
    return unquote(match["database"]) if match and match["host"] == host else ""
