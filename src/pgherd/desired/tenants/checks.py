"""Checks of ``PostgresDatabase`` objects and of ``spec.tenants`` that need no server."""

from __future__ import annotations

import re
from collections.abc import Iterator
from datetime import timedelta

from pgherd.api.manifest.database_options import LocaleOptions
from pgherd.api.manifest.postgres_database import PostgresDatabase, PostgresDatabaseSpec
from pgherd.api.manifest.tenants import EMPTY
from pgherd.desired.context import Context
from pgherd.desired.databases.removal import named_databases
from pgherd.desired.databases.roles import LONGEST_NAME
from pgherd.desired.databases.rotation import rotated_logins
from pgherd.desired.tenants.secret import USUAL_KEYS
from pgherd.errors import Fault
from pgherd.fields.paths import path_of, shown
from pgherd.fields.suggestions import nearest

OLDEST_MAJOR = 15
"""Earlier versions let every role create objects in the schema ``public``."""
_SECRET_PART = r"[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_NAME = re.compile(r"[-._a-zA-Z0-9]+")


def name_problem(name: str) -> str:
    """Return why no tenant's database or login may have this name; empty if it may."""
    if not _NAME.fullmatch(name):
        return "has other characters than letters, digits, '-', '_' and '.'"
    if len(name) > LONGEST_NAME:
        return f"is longer than {LONGEST_NAME} bytes"
    if name.startswith(("pg_", "pgherd_")) or name in ("public", "none"):
        return "is reserved"
    return "ends in a date, like a rotated login" if rotated_logins((name,)) else ""


def request_faults(manifest: PostgresDatabase) -> Iterator[Fault]:
    """Yield the errors of an object that its schema cannot express."""
    spec = manifest.spec
    if not all(re.fullmatch(_SECRET_PART, part) for part in manifest.secret_name.split(".")):
        yield Fault("spec.secretName", "is not the name of a Secret", "begin and end it with a letter or a digit")
    if spec.password_from and spec.password_from.name == manifest.secret_name:
        yield Fault("spec.passwordFrom.name", "is the Secret that pgherd writes", "choose another spec.secretName")
    yield from _branch_faults(spec)
    for key, source in (spec.secret_keys or {}).items():
        path = path_of(("spec", "secretKeys", key))
        if not _NAME.fullmatch(key):
            yield Fault(path, "is not a key of a Secret", "use letters, digits, '-', '_' and '.'")
        elif key in USUAL_KEYS:
            yield Fault(path, "is one of the usual keys", "write NEW_KEY: USUAL_KEY")
        elif source not in USUAL_KEYS:
            near = nearest(source, USUAL_KEYS)
            yield Fault(path, "names no usual key", f"did you mean {near}?" if near else "write for example uri")


def _branch_faults(spec: PostgresDatabaseSpec) -> Iterator[Fault]:
    if spec.ttl is not None and spec.from_ is None:
        yield Fault("spec.ttl", "applies only to a branch", f"remove it, or create the object with from: {EMPTY}")
    elif spec.ttl is not None and spec.ttl <= timedelta():
        yield Fault("spec.ttl", "is not positive", "write for example 48h")
    for name, option in LocaleOptions.model_fields.items():
        if spec.from_ not in (None, EMPTY) and getattr(spec, name) is not None:
            yield Fault(f"spec.{option.alias or name}", "cannot differ from the template's", "remove it")


def removal_faults(ctx: Context) -> Iterator[Fault]:
    """Yield the entries of ``destroyDataOf`` that are meant as patterns."""
    removal = ctx.postgresql.spec.removal
    for index, name in enumerate(removal.destroy_data_of or () if removal else ()):
        if "*" in name:
            fix = f"list each name. A PostgresDatabase with from: {EMPTY} is dropped with its object, without an entry"
            yield Fault(f"spec.removal.destroyDataOf[{index}]", "takes no wildcard", fix, shown(name))


def consent_faults(ctx: Context) -> Iterator[Fault]:
    """Yield the parts of ``spec.tenants`` that can serve no object."""
    spec = ctx.postgresql.spec
    if spec.tenants is None:
        return
    if int(spec.postgresql.version) < OLDEST_MAJOR:
        yield Fault("spec.tenants", f"needs PostgreSQL {OLDEST_MAJOR}", "upgrade the cluster")
    seen = set()
    for database, request in (spec.tenants.assign or {}).items():
        path, namespace = path_of(("spec", "tenants", "assign", database)), request.partition("/")[0]
        if problem := name_problem(database):
            yield Fault(path, problem, "choose another name")
        elif database in named_databases(ctx):
            yield Fault(path, "is also a database of this manifest", "remove it and its owner there")
        elif request in seen:
            yield Fault(path, f"is a second database for {request}", "keep one")
        elif not spec.tenants.admits(namespace):
            yield Fault(path, "names a namespace that is not served", f"add {namespace} to spec.tenants.namespaces")
        seen.add(request)
