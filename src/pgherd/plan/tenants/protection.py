"""Keeps the steps of a cluster's own plan away from its tenants' roles and databases.

It judges steps instead of fields, so it covers every origin of a name: the manifest, a team, the configuration, a
rotation and a removal. The cluster's owner may still grant privileges in a tenant's database, and publish its tables.
"""

from __future__ import annotations

from pgherd.facts.catalogs import Catalogs
from pgherd.facts.unknown import Unknown
from pgherd.plan.databases.access_steps import DropPrivileges, PrivilegeStep
from pgherd.plan.databases.sql_steps import HandOver, InstallLookup, PublicationStep, RevokeMembership, SqlStep
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step

_ALLOWED = (PrivilegeStep, PublicationStep, InstallLookup, RevokeMembership)
_ONLY_VISITING = (HandOver, DropPrivileges)
"""These enter a database to remove the traces of another role."""
_ROLE_FIELDS = ("role", "group", "owner", "present", "creator")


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
    problem = f"role {record.role} and database {record.database} belong to PostgresDatabase {record.owner}"
    fix = f'use another name. To take them over, delete that object and run COMMENT ON ROLE "{record.role}" IS NULL'
    return Blocked(item.describe(), f"{problem}. To fix: {fix}", alarm=True, read_again=True, needs_user=True)
