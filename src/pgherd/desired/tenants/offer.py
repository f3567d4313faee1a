"""The part of a cluster's manifest and configuration that concerns its tenants."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property

from pgherd.api.manifest.databases import Removal
from pgherd.api.manifest.tenants import Tenants
from pgherd.desired.context import Context
from pgherd.desired.databases.connection_keys import POOLER, has_authority
from pgherd.desired.databases.pooler_lookup import DesiredLookup, desired_lookup
from pgherd.desired.databases.prepared import ADMINISTRATOR
from pgherd.desired.databases.removal import KEEP, action, named_databases, named_roles
from pgherd.desired.databases.roles import desired_roles
from pgherd.desired.names import ServiceRole, pooler_name, service_name
from pgherd.desired.poolers.settings import STREAM_ROLE, pooler_user, poolers, reserved
from pgherd.desired.tenants.templates import DesiredTemplate, desired_templates
from pgherd.facts.key import Key
from pgjobs.keys import REFRESH_TEMPLATES

_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----")


@dataclass(frozen=True, kw_only=True)
class Offer:
    """What one cluster offers, and which names it keeps for itself."""

    cluster: Key
    consent: Tenants
    removal: Removal
    own_roles: frozenset[str]
    own_databases: frozenset[str]
    administrators: frozenset[str]
    """The groups that the operator makes a member of each role, so that they can grant it."""
    hosts: Mapping[str, str]
    """The host for each prefix of a Secret's keys."""
    authorities: str | None = field(repr=False)
    """The certificates of the CA. None without a CA, and empty while they are unknown."""
    lookup: DesiredLookup | None
    password_method: str
    watched_label: str
    templates: Mapping[str, DesiredTemplate]
    refresh_request: str
    """The value of the annotation that requests a refresh."""

    @property
    def its_owner(self) -> str:
        """The subject of a message that asks for a change of the cluster."""
        return f"the owner of cluster {self.cluster}"

    def databases_for(self, request: Key) -> Sequence[str]:
        """Return the name of an object's database. Several names are an error in ``assign``."""
        return self._assigned.get(str(request)) or (default_name(request),)

    def assignee(self, database: str) -> str:
        return (self.consent.assign or {}).get(database, "")

    def destroys(self, database: str) -> bool:
        return database in (self.removal.destroy_data_of or ())

    @cached_property
    def _assigned(self) -> Mapping[str, Sequence[str]]:
        assigned: dict[str, list[str]] = {}
        for database, request in sorted((self.consent.assign or {}).items()):
            assigned.setdefault(request, []).append(database)
        return assigned


def default_name(request: Key) -> str:
    """Return the name of the database and its login. Kubernetes names have no underscore, so it is unique."""
    return f"{request.namespace}_{request.name}"


def offer_of(ctx: Context, authorities: str = "") -> Offer:
    """Return the cluster's offer. ``authorities`` is the file of its CA, of which only certificates are passed on.

    Without ``spec.tenants``, ``spec.removal`` can only keep. A clone would otherwise close the databases that it has
    copied.
    """
    spec, teams = ctx.postgresql.spec, ctx.config.teams_api
    roles, lookup = desired_roles(ctx), desired_lookup(ctx)
    needed_later = (pooler_user(ctx), STREAM_ROLE, teams.team_admin_role, teams.pam_role_name)
    services = {"": service_name(ctx, ServiceRole.MASTER)}
    if ServiceRole.MASTER in poolers(ctx):
        services[POOLER] = pooler_name(ctx, ServiceRole.MASTER)
    certificates = "".join(f"{one}\n" for one in _CERTIFICATE.findall(authorities))
    keeping = Removal(roles="keep") if action(ctx, "roles") == KEEP else Removal()
    return Offer(
        cluster=Key(ctx.namespace, ctx.name),
        consent=spec.tenants or Tenants(namespaces=[]),
        removal=spec.removal if spec.removal and spec.tenants else keeping,
        own_roles=roles.names.union(
            named_roles(ctx), reserved(ctx), needed_later, ctx.config.users.additional_owner_roles
        ),
        own_databases=named_databases(ctx) | {"postgres", "template0", "template1"},
        administrators=frozenset({ADMINISTRATOR, teams.team_admin_role}),
        hosts={prefix: f"{name}.{ctx.namespace}.svc" for prefix, name in services.items()},
        authorities=certificates if has_authority(ctx) else None,
        lookup=lookup if isinstance(lookup, DesiredLookup) else None,
        password_method=roles.method,
        watched_label=ctx.config.kubernetes.cluster_name_label,
        templates=desired_templates(ctx),
        refresh_request=ctx.annotations.get(REFRESH_TEMPLATES, ""),
    )
