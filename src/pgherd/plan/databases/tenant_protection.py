"""Keeps the steps of a cluster's own plan away from its tenants' roles and databases.

It judges steps instead of fields, so it covers every origin of a name: the manifest, a team, the configuration, a
rotation and a removal. The cluster's owner may still grant privileges in a tenant's database, and publish its tables.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.databases.ownership import TenantRecord
from pgherd.facts.unknown import Unknown
from pgherd.plan.databases.access_steps import AdmitGuests, DropPrivileges, PrivilegeStep
from pgherd.plan.databases.sql_steps import HandOver, InstallLookup, PublicationStep, RevokeMembership, SqlStep
from pgherd.plan.plan import Blocked, Section
from pgherd.plan.steps import Step

_ALLOWED = (AdmitGuests, PrivilegeStep, PublicationStep, InstallLookup, RevokeMembership)
_ONLY_VISITING = (HandOver, DropPrivileges)
"""These enter a database to remove the traces of another role."""
_ROLE_FIELDS = ("role", "group", "owner", "present", "creator")


class _HeldForTenant(Blocked):
    """A change that a tenant's record prevents. All those of one record have the same ``because``."""


def sparing_tenants(item: Step | Blocked, catalogs: Catalogs | Unknown) -> Step | Blocked:
    """Return the item, or hold it back if it would change or hand out what a tenant owns."""
    if isinstance(catalogs, Unknown) or not catalogs.tenants:
        return item
    if not isinstance(item, SqlStep) or isinstance(item, _ALLOWED):
        return item
    touched = [catalogs.tenants.get(getattr(item, name, "")) for name in _ROLE_FIELDS]
    if not isinstance(item, _ONLY_VISITING):
        touched.append(catalogs.tenant_databases.get(getattr(item, "database", "")))
    if (record := next(filter(None, touched), None)) is None:
        return item
    return held_for(record, item.describe())


def held_for(record: TenantRecord, what: str) -> Blocked:
    """Hold back a change of a tenant's role or database. The cure for a take-over also ends the tenant's password."""
    problem = f"role {record.role} and database {record.database} belong to PostgresDatabase {record.owner}"
    take_over = f'ALTER ROLE "{record.role}" PASSWORD NULL; COMMENT ON ROLE "{record.role}" IS NULL'
    fix = f"use another name. To take them over, delete that object and run {take_over}"
    return _HeldForTenant(what, f"{problem}. To fix: {fix}", alarm=True, read_again=True, needs_user=True)


def naming_each_tenant_once(sections: Iterable[Section]) -> Iterator[Section]:
    """Keep only the first change that each tenant holds back. One prepared database can cause dozens."""
    named: set[str] = set()
    for section in sections:
        kept = []
        for item in section.blocked:
            if item.because not in named:
                kept.append(item)
            if isinstance(item, _HeldForTenant):
                named.add(item.because)
        yield replace(section, blocked=tuple(kept)) if named else section
