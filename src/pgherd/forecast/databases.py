"""Simulates the effect of SQL steps on the catalogs.

A forecast never holds a password. Simulated roles get a placeholder verifier, which is treated as correct.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace

import msgspec

from pgherd.desired.databases import pooler_lookup
from pgherd.desired.databases.contents import DesiredContents, desired_contents
from pgherd.desired.databases.roles import COPIED_LIMITS
from pgherd.desired.databases.rotation import NEXT_PASSWORD, NEXT_USERNAME
from pgherd.desired.databases.search_paths import OWN_PATH
from pgherd.desired.databases.secrets import encoded, encoded_secret
from pgherd.desired.databases.teams import LEFT
from pgherd.desired.streams.replication import PUBLISHED
from pgherd.facts.databases.catalogs import (
    DONE,
    PENDING,
    SEARCH_PATH,
    Catalogs,
    Creation,
    DatabaseFacts,
    Membership,
    Override,
    RoleFacts,
)
from pgherd.facts.databases.contents import Contents, FunctionFacts, LookupFacts, PublicationFacts
from pgherd.facts.databases.declared import GrantFacts
from pgherd.facts.databases.schemas import Schemas
from pgherd.facts.databases.verifiers import MD5, Verifier
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.objects.decoding import from_wire, plain
from pgherd.facts.secret import Secret
from pgherd.facts.unknown import LoginRefused, Unknown
from pgherd.forecast import access, schemas
from pgherd.forecast.draft import Draft
from pgherd.forecast.world import STAND_IN, World
from pgherd.plan.databases.access_steps import AdmitToPublicSchema, DropPrivileges, PrivilegeStep, WholeDatabaseStep
from pgherd.plan.databases.initialization import InitializeDatabase
from pgherd.plan.databases.rotation_steps import CopyPassword, DrawLogin
from pgherd.plan.databases.schemas import NEW_DATABASE
from pgherd.plan.databases.sql_steps import (
    AlterDatabaseOwner,
    AlterPublication,
    AlterRole,
    ContentStep,
    CopyLimits,
    CreateDatabase,
    CreatePublication,
    CreateRole,
    DropPassword,
    DropPublication,
    DropRole,
    GiveLogin,
    GrantMembership,
    HandOver,
    InstallLookup,
    ResetRoleSetting,
    RestoreLogin,
    RetireLogin,
    RevokeMembership,
    RoleStep,
    SetInheritance,
    SetRoleSetting,
    SetSearchPath,
    SqlStep,
)
from pgherd.plan.steps import Manifest, PatchObject

MembershipStep = GrantMembership | RevokeMembership


def run(world: World, step: SqlStep) -> None:
    """Change the catalogs as the server would. Raises NotImplementedError for an unknown kind of step."""
    catalogs, draft = world.observed.catalogs, world.draft
    if not isinstance(catalogs, Catalogs) or isinstance(step, AdmitToPublicSchema):
        return
    if isinstance(step, PrivilegeStep | DropPrivileges | WholeDatabaseStep):
        changed = access.run(draft, catalogs, step)
    elif isinstance(step, SetSearchPath | SetRoleSetting) and step.database:
        changed = replace(catalogs, overrides=_overrides(catalogs.overrides, step))
    elif isinstance(step, RoleStep):
        changed = replace(catalogs, roles=_roles(draft, catalogs.roles, step))
    elif isinstance(step, CreateDatabase | AlterDatabaseOwner):
        contents = catalogs.contents
        if step.database not in catalogs.databases:
            desired = draft.once("desired contents", lambda: desired_contents(world.context))
            if desired.asks_for(step.database):
                contents = draft.with_item(contents, step.database, _empty(desired, step.database))
        databases = draft.with_item(catalogs.databases, step.database, _database(catalogs, step))
        changed = replace(catalogs, databases=databases, contents=contents)
        if isinstance(step, CreateDatabase) and step.is_closed:
            creations = draft.with_item(catalogs.creations, step.database, Creation(step.locale, PENDING))
            changed = replace(changed, creations=creations)
    elif isinstance(step, ContentStep):
        previous = catalogs.contents.get(step.database)
        inside = _inside(draft, previous if isinstance(previous, Contents) else Contents(), step)
        changed = replace(catalogs, contents=draft.with_item(catalogs.contents, step.database, inside))
    else:
        raise NotImplementedError(type(step).__name__)
    world.observed = replace(world.observed, catalogs=changed)


def _database(catalogs: Catalogs, step: CreateDatabase | AlterDatabaseOwner) -> DatabaseFacts:
    if existing := catalogs.databases.get(step.database):
        may_connect = (existing.may_connect - {existing.owner}) | {step.owner}
        return replace(
            existing, owner=step.owner, owner_is_superuser=False, connection_limit=-1, may_connect=may_connect
        )
    if not isinstance(step, CreateDatabase) or step.guests is None:
        return DatabaseFacts(step.database, step.owner)
    guests = frozenset(filter(catalogs.has_role, step.guests))
    return DatabaseFacts(step.database, step.owner, is_public=False, guests=guests, may_connect=guests | {step.owner})


def initialize(world: World, step: InitializeDatabase) -> None:
    """Open the database. What its SQL creates stays unknown."""
    run(world, AlterDatabaseOwner(reason=step.reason, database=step.database, owner=step.owner))
    if isinstance(catalogs := world.observed.catalogs, Catalogs):
        done = replace(catalogs.creations[step.database], initialization=DONE)
        creations = world.draft.with_item(catalogs.creations, step.database, done)
        world.observed = replace(world.observed, catalogs=replace(catalogs, creations=creations))


def change_memberships(world: World, steps: Iterable[MembershipStep]) -> None:
    """Apply the steps together, because one role can be a member of all others."""
    catalogs = world.observed.catalogs
    if not isinstance(catalogs, Catalogs):
        return
    by_role: dict[str, list[MembershipStep]] = {}
    for step in steps:
        by_role.setdefault(step.role, []).append(step)
    for name, changes in by_role.items():
        role = _existing(catalogs.roles, name)
        groups = {membership.group: membership for membership in role.member_of}
        for step in changes:
            groups.pop(step.group, None)
            if isinstance(step, GrantMembership):
                groups[step.group] = Membership(step.group, admin=step.admin)
            elif step.admin:
                groups[step.group] = Membership(step.group)
        changed = replace(role, member_of=tuple(groups.values()))
        catalogs = replace(catalogs, roles=world.draft.with_item(catalogs.roles, name, changed))
        world.observed = replace(world.observed, catalogs=catalogs)


def _overrides(present: Iterable[Override], step: SetSearchPath | SetRoleSetting) -> tuple[Override, ...]:
    if isinstance(step, SetRoleSetting):
        values = {step.setting: step.value}
    else:
        values = dict.fromkeys((SEARCH_PATH, OWN_PATH), step.path) if step.path else {}
    names = values or (SEARCH_PATH, OWN_PATH)
    kept = (one for one in present if one.role != step.role or one.database != step.database or one.name not in names)
    return (*kept, *(Override(step.role, step.database, name, value) for name, value in values.items()))


def _roles(draft: Draft, roles: Mapping[str, RoleFacts], step: RoleStep) -> Mapping[str, RoleFacts]:
    match step:
        case DropRole():
            return draft.without(roles, step.role)
        case RetireLogin():
            role = roles[step.role]
            settings = {**role.settings, LEFT: step.left_at}
            retired = replace(role, name=step.name, flags=role.flags - {"LOGIN", "SUPERUSER"}, settings=settings)
            return draft.with_item(draft.without(roles, step.role), step.name, retired)
        case RestoreLogin():
            role = roles[step.present]
            settings = {name: value for name, value in role.settings.items() if name != LEFT}
            restored = replace(role, name=step.role, flags=role.flags | {"LOGIN"}, settings=settings)
            return draft.with_item(draft.without(roles, step.present), step.role, restored)
    return draft.with_item(roles, step.role, _role(_existing(roles, step.role), step))


def _existing(roles: Mapping[str, RoleFacts], name: str) -> RoleFacts:
    return roles.get(name) or RoleFacts(name, frozenset({"INHERIT"}))


def bootstrapped(world: World) -> Catalogs:
    """Return the catalogs that the database image creates in a new cluster (spec instance 1.20)."""
    users = world.config.users
    inherits = frozenset({"INHERIT"})
    logins = ((users.super_username, {"SUPERUSER"}), (users.replication_username, {"REPLICATION"}))
    groups = ("cron_admin", "robot_zmon", world.config.teams_api.pam_role_name)
    roles = {
        **{
            name: RoleFacts(name, inherits | flags | {"LOGIN"}, verifier("scram-sha-256"), password_fits=True)
            for name, flags in logins
        },
        **{name: RoleFacts(name, inherits) for name in groups},
        "admin": RoleFacts("admin", inherits | {"CREATEDB"}, member_of=(Membership("cron_admin"),)),
    }
    databases = {name: DatabaseFacts(name, users.super_username) for name in ("postgres", "template0", "template1")}
    return Catalogs(int(world.manifest.spec.postgresql.version) * 10000, roles, databases)


def draw_login(world: World, step: DrawLogin) -> None:
    """Add the next login to the Secret. The database does not accept it yet."""
    login = {NEXT_USERNAME: encoded(step.login), NEXT_PASSWORD: encoded_secret(STAND_IN)}
    _patch_secret(world, step.namespace, step.secret, {"data": login})
    _outdate_password(world, step.login)


def _outdate_password(world: World, login: str) -> None:
    catalogs = world.observed.catalogs
    if isinstance(catalogs, Catalogs) and (role := catalogs.roles.get(login)) is not None:
        roles = world.draft.with_item(catalogs.roles, login, replace(role, password_fits=False))
        world.observed = replace(world.observed, catalogs=replace(catalogs, roles=roles))


def accept_login(world: World) -> None:
    """Let the superuser log in again. The catalogs that it then reads stay unknown."""
    catalogs = world.observed.catalogs
    if isinstance(catalogs, LoginRefused):
        world.observed = replace(world.observed, catalogs=Unknown(catalogs.reason))


def patch_secret(world: World, step: PatchObject) -> None:
    """Apply a merge patch to a role's Secret."""
    _patch_secret(world, step.namespace, step.name, step.patch)
    if isinstance(step, CopyPassword):
        _outdate_password(world, step.role)


def _patch_secret(world: World, namespace: str, name: str, patch: Manifest) -> None:
    secret = world.observed.child("Secret", name, namespace)
    if not isinstance(secret, SecretObject):
        return
    data: dict[str, Secret | None] = {
        key: None if value is None else from_wire(Secret, plain(value)) for key, value in patch.get("data", {}).items()
    }
    patched = {**secret.metadata.annotations, **patch.get("metadata", {}).get("annotations", {})}
    annotations = {key: value for key, value in patched.items() if value is not None}
    kept = {key: value for key, value in {**secret.data, **data}.items() if value is not None}
    metadata = msgspec.structs.replace(secret.metadata, annotations=annotations)
    world.put("Secret", msgspec.structs.replace(secret, data=kept, metadata=metadata))


def verifier(method: str) -> Verifier:
    """Return a placeholder verifier that matches no password."""
    return Verifier(f"md5{'0' * 32}" if method == MD5 else f"SCRAM-SHA-256$4096:AA==${'A' * 43}=:{'A' * 43}=")


def _empty(desired: DesiredContents, database: str) -> Contents:
    return Contents(
        lookup=LookupFacts() if desired.lookup is not None else None,
        schemas=NEW_DATABASE if database in desired.schemas else None,
        grants={grant: GrantFacts(objects=1, held=0) for grant in desired.grants.get(database, ())},
    )


def _role(role: RoleFacts, step: RoleStep) -> RoleFacts:
    match step:
        case CreateRole() | AlterRole():
            taken = {flag.removeprefix("NO") for flag in step.flags if flag.startswith("NO")}
            flags = (role.flags | {flag for flag in step.flags if not flag.startswith("NO")}) - taken
            if step.password is None:
                return replace(role, flags=flags)
            return replace(role, flags=flags, verifier=verifier(step.method), password_fits=True)
        case DropPassword():
            return replace(role, verifier=None, password_fits=False)
        case SetInheritance():
            groups = (
                replace(one, inherits=step.inherits) if one.group == step.group else one for one in role.member_of
            )
            return replace(role, member_of=tuple(groups))
        case CopyLimits():
            return replace(
                role,
                connection_limit=role.connection_limit if step.connection_limit is None else step.connection_limit,
                valid_until=step.valid_until or role.valid_until,
                settings={**role.settings, COPIED_LIMITS: step.record},
            )
        case SetRoleSetting():
            return replace(role, settings={**_other_settings(role, step.setting), step.setting: step.value})
        case ResetRoleSetting():
            return replace(role, settings=_other_settings(role, step.setting))
        case GiveLogin():
            flags = (role.flags - {"SUPERUSER"}) | {"LOGIN"} | ({"SUPERUSER"} if step.superuser else set())
            return replace(role, flags=flags, verifier=Verifier(step.verifier.reveal()))
        case HandOver():
            return replace(role, owns_in=role.owns_in - {step.database})
    raise NotImplementedError(type(step).__name__)


def _other_settings(role: RoleFacts, setting: str) -> dict[str, str]:
    return {name: value for name, value in role.settings.items() if name.lower() != setting.lower()}


def _inside(draft: Draft, contents: Contents, step: ContentStep) -> Contents:
    match step:
        case InstallLookup():
            function = FunctionFacts(
                language=pooler_lookup.LANGUAGE,
                source=step.source,
                definer=True,
                settings=pooler_lookup.SETTINGS,
                signature=pooler_lookup.SIGNATURE,
                trusted=True,
                public=False,
                callable=True,
            )
            return replace(contents, lookup=LookupFacts(schema=True, function=function))
        case CreatePublication() | AlterPublication():
            publication = PublicationFacts(frozenset(step.tables), PUBLISHED)
            return replace(contents, publications=draft.with_item(contents.publications, step.name, publication))
        case DropPublication():
            return replace(contents, publications=draft.without(contents.publications, step.name))
        case _:
            return replace(contents, schemas=schemas.run(draft, contents.schemas or Schemas(), step))
