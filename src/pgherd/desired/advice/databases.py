"""Warnings about roles, passwords, databases and poolers.

Errors in ``spec.databases`` come from :mod:`pgherd.desired.databases.databases` instead, and the plan reports the steps
that they block.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.api.manifest.pooler import SCHEMA_FIX, UNUSABLE_SCHEMA, ConnectionPooler, lookup_schema
from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.desired.context import Context
from pgherd.desired.databases.client_certificates import client_certificates
from pgherd.desired.databases.databases import locale_of, unsupported
from pgherd.desired.databases.prepared import prepared_databases, roles_of
from pgherd.desired.databases.removal import named_databases
from pgherd.desired.databases.roles import desired_roles
from pgherd.desired.databases.secrets import role_secrets, roles_without_secret
from pgherd.desired.databases.user_options import password_sources, skipped_user_options
from pgherd.desired.poolers.known_settings import KNOWN_SETTINGS
from pgherd.desired.poolers.settings import (
    STREAM_ROLE,
    pooler_user,
    pooler_user_refused,
    poolers,
    postgresql_reserves,
    reserved,
)
from pgherd.desired.tenants.checks import consent_faults, removal_faults
from pgherd.desired.tenants.templates import desired_templates
from pgherd.errors import Fault
from pgherd.facts.databases.catalogs import SEARCH_PATH, setting_values
from pgherd.facts.secret import Secret
from pgherd.fields.paths import path_of, shown
from pgherd.fields.suggestions import nearest

_OF_POOLER_PODS = (
    "node_affinity", "pod_annotations", "pod_labels", "priority_class_name", "tolerations",
    "topology_spread_constraints",
)  # fmt: skip


def roles(ctx: Context) -> Iterator[FieldWarning]:
    refused = reserved(ctx)
    purposes = _system_roles(ctx)
    for role in sorted({*(ctx.postgresql.spec.users or {}), *ctx.infrastructure_roles}):
        path = path_of(("spec", "users", role)) if role in (ctx.postgresql.spec.users or {}) else f"role {role}"
        if role in refused:
            owner = f"the role belongs to {purposes[role]}" if role in purposes else "protected_role_names lists it"
            owner = "PostgreSQL reserves this name" if postgresql_reserves(role) else owner
            fault = Fault(path, f"is skipped: {owner}", "choose another name")
            yield FieldWarning("RoleSkipped", fault, skips=role not in purposes)
        elif poolers(ctx) and role == pooler_user(ctx):
            problem = "is the role of the connection pooler, so its flags are ignored"
            yield FieldWarning("RoleOfPooler", Fault(path, problem, "choose another name"))
    for secret in roles_without_secret(ctx):
        problem = f"gets no Secret: {secret.name} belongs to another role"
        yield FieldWarning("SecretNameTaken", Fault(f"role {secret.role}", problem, "rename one of the two roles"))
    yield from (FieldWarning("UserOptionsSkipped", fault, skips=True) for fault in skipped_user_options(ctx))


def _system_roles(ctx: Context) -> dict[str, str]:
    """Names that the operator uses itself, and for what."""
    return {
        ctx.config.users.super_username: "the superuser",
        ctx.config.users.replication_username: "replication",
        ctx.config.connection_pooler.connection_pooler_user: "the connection pooler",
        STREAM_ROLE: "event streams",
    }


def rotation(ctx: Context) -> Iterator[FieldWarning]:
    spec = ctx.postgresql.spec
    prepared_roles = {role.name for database in prepared_databases(ctx).databases for role in roles_of(database)}
    existing = {*(spec.users or {}), *_system_roles(ctx), *prepared_roles, *ctx.infrastructure_roles}
    for field, names in (
        ("usersWithSecretRotation", spec.users_with_secret_rotation),
        ("usersWithInPlaceSecretRotation", spec.users_with_in_place_secret_rotation),
        ("usersIgnoringSecretRotation", spec.users_ignoring_secret_rotation),
    ):
        for index, name in enumerate(names or ()):
            if name not in existing:
                path = f"spec.{field}[{index}]"
                yield FieldWarning("RoleUnknown", Fault(path, "names no role of this manifest", "", shown(name)))


def prepared(ctx: Context) -> Iterator[FieldWarning]:
    found = prepared_databases(ctx)
    yield from (FieldWarning("DatabaseSkipped", fault, skips=True) for fault in found.faults)
    yield from (FieldWarning("NoConsent", fault) for fault in ctx.missing_consents)
    if not ctx.config.kubernetes.enable_cross_namespace_secret:
        for database in found.databases:
            if database.secret_namespace:
                path, fix = f"{database.source}.secretNamespace", "set the option enable_cross_namespace_secret"
                yield FieldWarning("NamespaceIgnored", Fault(path, "is ignored", fix))


def extension_schemas(ctx: Context) -> Iterator[FieldWarning]:
    """Warn if the owner's login cannot call an extension's functions by name. Its search path lacks ``public``."""
    for database in prepared_databases(ctx).databases:
        owner = desired_roles(ctx).roles.get(f"{database.roles.owner}_user") if database.roles.logins else None
        if owner is None or not database.schemas:
            continue
        settings = {name.lower(): value for name, value in owner.settings.items()}
        searched = {"pg_catalog", *setting_values(SEARCH_PATH, settings.get(SEARCH_PATH, ""))}
        for extension, schema in database.extensions:
            if schema not in searched:
                path = path_of(("spec", "preparedDatabases", database.name, "extensions", extension))
                problem = f"is not in the search path of {owner.name}, which finds the extension only with its schema"
                fix = f"choose {database.schemas[0].name}, or add it to search_path in spec.userOptions"
                yield FieldWarning("SchemaNotSearched", Fault(path, problem, fix, shown(schema)))


def streams(ctx: Context) -> Iterator[FieldWarning]:
    spec = ctx.postgresql.spec
    databases = {*(spec.databases or {}), *(database.name for database in prepared_databases(ctx).databases)}
    for index, stream in enumerate(spec.streams or ()):
        if stream.database not in databases:
            path, problem = f"spec.streams[{index}].database", "is skipped: no database of this manifest"
            fault = Fault(path, problem, "add it to spec.databases", shown(stream.database))
            yield FieldWarning("StreamSkipped", fault, skips=True)


def options(ctx: Context) -> Iterator[FieldWarning]:
    spec, known = ctx.postgresql.spec, named_databases(ctx)
    for name, section in (spec.database_options or {}).items():
        path = path_of(("spec", "databaseOptions", name))
        if name not in known:
            fix = "add the database to spec.databases or spec.preparedDatabases"
            yield FieldWarning("DatabaseUnknown", Fault(path, "is skipped: it names no database", fix), skips=True)
        elif problem := unsupported(locale_of(section), int(spec.postgresql.version)):
            yield FieldWarning("LocaleUnsupported", Fault(path, problem), skips=True)


def certificates(ctx: Context) -> Iterator[FieldWarning]:
    yield from (FieldWarning("CertificateSkipped", fault, skips=True) for fault in client_certificates(ctx).faults)


def pooler(ctx: Context) -> Iterator[FieldWarning]:
    section = ctx.postgresql.spec.connection_pooler
    for name in _OF_POOLER_PODS if section and section.sidecar else ():
        if getattr(section, name) is not None:
            path = f"spec.connectionPooler.{ConnectionPooler.model_fields[name].alias or name}"
            yield FieldWarning("PoolerFieldIgnored", Fault(path, "has no effect on a sidecar", "remove it"))
    for name in (section.parameters or {}) if section else ():
        if name not in KNOWN_SETTINGS:
            path, near = path_of(("spec", "connectionPooler", "parameters", name)), nearest(name, KNOWN_SETTINGS)
            problem = "is not a known setting, and PgBouncer does not start with one that it lacks"
            yield FieldWarning("PoolerSettingUnknown", Fault.of_unknown_key(path, problem, near))
    if section and section.schema_ and lookup_schema(section.schema_) is None:
        fault = Fault("spec.connectionPooler.schema", UNUSABLE_SCHEMA, SCHEMA_FIX, shown(section.schema_))
        yield FieldWarning("PoolerSchemaRefused", fault)
    if user := pooler_user_refused(ctx):
        problem = f"is replaced by {pooler_user(ctx)}: the name is protected or belongs to the system"
        yield FieldWarning("PoolerUserRefused", Fault("spec.connectionPooler.user", problem, "", shown(user)))


PROBLEM = "ends with a line break, which belongs to the password: clients that strip it are refused"
FIX = "store it without one, for example: printf %s PASSWORD | base64"


def line_ends(ctx: Context) -> Iterator[FieldWarning]:
    """Warn about trailing newlines, as left by ``echo PASSWORD | base64``. They become part of the password."""
    secrets = {secret.role: secret for secret in role_secrets(ctx)}
    for role, credential in ctx.credentials.items():
        if _ends_with_line(credential.password) and role in secrets and role not in ctx.infrastructure_roles:
            source = password_sources(ctx).get(role)
            name, key = (source.name, source.key) if source else (secrets[role].name, "password")
            yield FieldWarning("PasswordLineEnd", Fault(f"Secret/{name} data.{key}", PROBLEM, FIX))
    for name, infrastructure_role in ctx.infrastructure_roles.items():
        if _ends_with_line(infrastructure_role.password):
            yield FieldWarning("PasswordLineEnd", Fault(f"infrastructure role {name}", f"its password {PROBLEM}", FIX))


def _ends_with_line(password: Secret) -> bool:
    return password.reveal().endswith(("\n", "\r"))


def tenants(ctx: Context) -> Iterator[FieldWarning]:
    yield from (FieldWarning("TenantsNotServed", fault) for fault in consent_faults(ctx))
    yield from (FieldWarning("RemovalSkipped", fault, skips=True) for fault in removal_faults(ctx))
    templates = desired_templates(ctx).values()
    yield from (FieldWarning("TemplateSkipped", one.fault, skips=True) for one in templates if one.fault)
    if templates and ctx.postgresql.spec.tenants is None:
        fault = Fault("spec.templates", "serves no namespace", "list those that may have branches in spec.tenants")
        yield FieldWarning("TenantsNotServed", fault)
