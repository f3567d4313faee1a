"""Plans the next steps for one accepted tenant.

Invariants, after whichever step the operator stops:

* A new database is never open to PUBLIC.
* A new login has no password, and its pods have no Secret, until the database has its extensions.
* A password is stored in the Secret before the role gets it.
* A Secret that is not the object's is neither read nor written.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from pgherd.api.manifest.postgres_database import KIND
from pgherd.desired.databases.databases import locale_of
from pgherd.desired.databases.schemas import PUBLIC_SCHEMA
from pgherd.desired.databases.secrets import encoded_secret
from pgherd.desired.tenants.hand_over import remaining_ties
from pgherd.desired.tenants.secret import belongs_to, secret_data, secret_metadata
from pgherd.desired.tenants.tenant import Tenant
from pgherd.errors import Fault
from pgherd.facts.databases.catalogs import SEARCH_PATH, Catalogs, path_text, setting_values
from pgherd.facts.databases.contents import Contents
from pgherd.facts.databases.ownership import INVALID_DATABASE, OwnedDatabase, OwnedRole, Ownership
from pgherd.facts.databases.tenant_facts import TenantFacts, TenantSecrets
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.objects.tenants import Answer, TenantReason
from pgherd.facts.secret import Secret
from pgherd.plan.databases.extensions import extension_changes
from pgherd.plan.databases.pooler_lookup import lookup_changes
from pgherd.plan.databases.schema_steps import CreateExtension
from pgherd.plan.databases.sql_steps import AlterRole, SqlStep
from pgherd.plan.steps import Delete
from pgherd.plan.tenants.steps import (
    AdoptLogin,
    CreateClosedDatabase,
    CreateLogin,
    EnableLogin,
    MoveExpiry,
    OpenPrivately,
    TakeSpare,
    TenantStep,
    WriteSecret,
)
from pgjobs.keys import SECRET_TENANT

UNLIMITED = -1
_NOT_TEXT = frozenset("\0\N{REPLACEMENT CHARACTER}")


def desired_password(tenant: Tenant, secrets: TenantSecrets, draw: Callable[[], Secret]) -> Secret | Fault:
    """Return the supplied password, else the stored one, else a new one. A missing source prevents only a new one."""
    if isinstance(secrets.supplied, Secret):
        return secrets.supplied
    for secret in (secrets.current, secrets.previous):
        stored = secret.data.get("password") if secret is not None and belongs_to(secret, tenant) else None
        if stored and _NOT_TEXT.isdisjoint(stored.reveal()):
            return stored
    return secrets.supplied or draw()


def plan_tenant(tenant: Tenant, facts: TenantFacts, pause: str = "") -> list[TenantStep] | Answer:
    """Return the steps up to the next observation, or the object's state if there are none.

    ``pause`` is a reason for which the cluster's databases must stay as they are. Passwords still change.
    """
    if obstacle := _secret_obstacle(tenant, facts.secrets.current) or _server_obstacle(tenant, facts.ownership):
        return obstacle
    if isinstance(facts.password, Fault):
        return Answer(TenantReason.WAITING_FOR_PASSWORD, str(facts.password))
    if steps := [*_login(tenant, facts.ownership), *_database(tenant, facts.ownership)]:
        return Answer(TenantReason.WAITING_FOR_CLUSTER, pause) if pause else steps
    data = secret_data(tenant, facts.password, facts.secrets.current)
    credentials = list(_credentials(tenant, facts, data))
    if credentials and tenant.was_served:
        return credentials  # a failing extension must not keep a running application from its password
    if facts.inside is not None and (steps := list(_contents(tenant, facts.inside))):
        waiting = Answer(TenantReason.WAITING_FOR_CLUSTER, pause) if pause else None
        return waiting or _missing_extension(tenant, steps, facts.inside) or steps
    return credentials or _missing_key(tenant, data) or Answer(TenantReason.AVAILABLE, _note(tenant, facts))


def _note(tenant: Tenant, facts: TenantFacts) -> str:
    if isinstance(facts.secrets.supplied, Fault):
        return f"the password is kept. {facts.secrets.supplied}"
    return remaining_ties(tenant.offer, facts.ownership, tenant.record.database)


def _secret_obstacle(tenant: Tenant, secret: SecretObject | None) -> Answer | None:
    if secret is None:
        return None
    name, owner = secret.metadata.name, secret.metadata.owner(KIND)
    if not belongs_to(secret, tenant):
        return Answer(TenantReason.SECRET_TAKEN, f"Secret {name} {_taken(tenant, secret)}")
    if secret.metadata.deleting or (owner is not None and owner.uid != tenant.request.metadata.uid):
        return Answer(TenantReason.CREATING, f"waiting until Kubernetes has deleted the previous Secret {name}")
    return None


def _taken(tenant: Tenant, secret: SecretObject) -> str:
    """Explain a Secret of another object. In a restored namespace, the usual fix would lead to an empty database."""
    owner, original = tenant.record.owner, secret.metadata.annotations.get(SECRET_TENANT, "")
    if original == str(owner) or original.partition("/")[2] != owner.name:
        return "is not this object's. To fix: change spec.secretName of this object, or delete that Secret"
    return (
        f"is a copy of that of {original}, and may lead to the original's data. To fix: name the restored cluster in "
        f"spec.cluster, give the restored database to {owner} in its spec.tenants.assign, and then delete that Secret. "
        f"If you only delete it, you get an empty database on {tenant.offer.cluster}"
    )


def _server_obstacle(tenant: Tenant, ownership: Ownership) -> Answer | None:
    name, lookup = tenant.record.database, tenant.offer.lookup
    if name in ownership.databases and ownership.databases[name].connection_limit == INVALID_DATABASE:
        fix = "repeat DROP DATABASE, after which pgherd creates an empty one"
        return Answer(TenantReason.FAILED, f"database {name} is invalid after an interrupted drop. To fix: {fix}")
    if lookup is not None and lookup.role not in ownership.roles:
        return Answer(TenantReason.WAITING_FOR_CLUSTER, f"the pooler of cluster {tenant.offer.cluster} has no role yet")
    return awaited_copy(tenant) if name not in ownership.databases else None


def awaited_copy(tenant: Tenant) -> Answer | None:
    """Return the answer to a new branch for which no spare is left."""
    problem = f"waiting for a copy of template {tenant.manifest.spec.from_}"
    return Answer(TenantReason.CREATING, problem) if tenant.spare == "" else None


def _login(tenant: Tenant, ownership: Ownership) -> Iterator[TenantStep]:
    role, limit = ownership.roles.get(tenant.record.role), tenant.offer.consent.connection_limit or UNLIMITED
    if role is None and tenant.spare:
        yield TakeSpare(tenant.spare, is_lost=tenant.was_served)
        role = OwnedRole(can_log_in=False)
    elif role is None:
        yield CreateLogin()
        role = OwnedRole()
    elif role.record != tenant.record:
        yield AdoptLogin(role, _path_with_public(role))
    elif role.record.comment != tenant.record.comment:
        yield MoveExpiry()
    if not role.can_log_in or role.connection_limit != limit:
        yield EnableLogin(limit)


def _path_with_public(role: OwnedRole) -> str:
    """Return the role's search path with ``public``, which has the tenant's extensions; empty if nothing changes."""
    path = setting_values(SEARCH_PATH, role.search_path)
    return path_text((*path, PUBLIC_SCHEMA)) if role.search_path and PUBLIC_SCHEMA not in path else ""


def _database(tenant: Tenant, ownership: Ownership) -> Iterator[TenantStep]:
    """Also reopen a database that its tenant has closed. Dumps would skip it, and upgrades would fail."""
    record, lookup = tenant.record, tenant.offer.lookup
    database = ownership.databases.get(record.database)
    if database is None:
        if tenant.spare is None:
            yield CreateClosedDatabase(locale_of(tenant.manifest.spec), is_lost=tenant.was_served)
        database = OwnedDatabase(record.role, allows_connections=False)
    guests = (record.role, lookup.role) if lookup else (record.role,)
    is_open = database.allows_connections and database.connection_limit != 0
    if not is_open or database.is_public or not database.guests.issuperset(guests):
        yield OpenPrivately(guests, database.connection_limit or UNLIMITED)


def _contents(tenant: Tenant, inside: Catalogs) -> Iterator[TenantStep]:
    name, desired = tenant.record.database, tenant.contents
    changes = list(lookup_changes(desired.lookup, inside, role_comes=True)) if desired.lookup else []
    if isinstance(contents := inside.contents[name], Contents) and contents.schemas is not None:
        changes += extension_changes(name, desired.schemas[name], contents.schemas, inside.installable or {})
    return (step for step in changes if isinstance(step, SqlStep))


def _missing_extension(tenant: Tenant, steps: list[TenantStep], inside: Catalogs) -> Answer | None:
    for name in (step.extension for step in steps if isinstance(step, CreateExtension)):
        if inside.installable is not None and name not in inside.installable:
            fix = f"remove it from this object, or {tenant.offer.its_owner} must add it with spec.extensions"
            return Answer(TenantReason.FAILED, f"the cluster's image lacks the extension {name}. To fix: {fix}")
    return None


def _missing_key(tenant: Tenant, data: dict[str, Secret]) -> Answer | None:
    for key, source in (tenant.manifest.spec.secret_keys or {}).items():
        if key not in data:
            fields = "spec.enableConnectionPooler for a pooler, or spec.enableServerCertificate for a CA"
            fix = f"change spec.secretKeys.{key}, or {tenant.offer.its_owner} must set {fields}"
            return Answer(TenantReason.INVALID, f"the cluster provides no {source}. To fix: {fix}")
    return None


def _credentials(tenant: Tenant, facts: TenantFacts, data: dict[str, Secret]) -> Iterator[TenantStep]:
    live, previous = facts.secrets.current, facts.secrets.previous
    if live is None or live.data != data or not _is_attached(tenant, live):
        values = dict.fromkeys(live.data if live else ()) | {key: encoded_secret(one) for key, one in data.items()}
        manifest = {"apiVersion": "v1", "kind": "Secret", "metadata": secret_metadata(tenant), "data": values}
        yield WriteSecret(manifest, live.metadata.resource_version if live else "")
    if not facts.password_fits:
        reason, method = "its password is not the one in its Secret", tenant.offer.password_method
        yield AlterRole(reason=reason, role=tenant.record.role, password=data["password"], method=method)
    if previous is not None and belongs_to(previous, tenant) and not previous.metadata.deleting:
        namespace, name = previous.key
        reason = "spec.secretName has changed"
        yield Delete(reason=reason, kind="Secret", namespace=namespace, name=name, uid=previous.metadata.uid)


def _is_attached(tenant: Tenant, secret: SecretObject) -> bool:
    """True if the Secret is watched, and is deleted with its object."""
    return secret.metadata.labels.get(tenant.offer.watched_label) == "" and secret.metadata.owner(KIND) is not None
