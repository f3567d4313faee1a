"""The rules by which an object with ``from`` gets a branch.

Invariants: only a new database can become a branch, and it stays one. No spare goes to two objects.
"""

from __future__ import annotations

from collections.abc import Container
from dataclasses import dataclass, replace
from datetime import datetime

from pgherd.api.manifest.postgres_database import DEFAULT_TTL, PostgresDatabase
from pgherd.api.manifest.tenants import EMPTY
from pgherd.desired.tenants.offer import Offer
from pgherd.desired.tenants.refusal import Refusal
from pgherd.desired.tenants.tenant import Tenant
from pgherd.facts.databases.branches import Branch, SourceDatabase
from pgherd.facts.databases.ownership import Ownership, TenantRecord
from pgherd.facts.objects.tenants import DatabaseRequest, TenantReason
from pgherd.fields.suggestions import nearest
from pgjobs.values import format_time, parse_time

FRESH = "delete this object and create it again"


@dataclass(frozen=True)
class Circumstances:
    """The facts outside the server on which branches depend. ``definition`` is the UID of the objects' CRD."""

    now: datetime
    definition: str = ""
    withdrawn: Container[SourceDatabase | None] = frozenset()
    """The sources that are known not to list this cluster as a receiver."""


def expiry(request: DatabaseRequest, manifest: PostgresDatabase, now: datetime) -> datetime:
    return (parse_time(request.metadata.creation_timestamp) or now) + (manifest.spec.ttl or DEFAULT_TTL)


def not_listed(source: SourceDatabase, offer: Offer) -> tuple[str, str]:
    """Return the problem and the fix if a source does not consent."""
    fix = f"the owner of cluster {source.cluster} must add it to spec.masking.{source.database}.receivers"
    return f"cluster {offer.cluster} may not have a copy of {source}", fix


class Branches:
    """Decides on the branches of one server, and hands out its spares. All methods raise Refusal."""

    def __init__(self, offer: Offer, ownership: Ownership, circumstances: Circumstances) -> None:
        self._offer, self._ownership, self._circumstances = offer, ownership, circumstances
        self._spares = {name: iter(one.ready_spares(ownership)) for name, one in offer.templates.items()}

    def require_same_kind(self, request: DatabaseRequest, origin: str | None, stored: TenantRecord | None) -> None:
        """Refuse an object whose ``from`` does not fit the database that has its name."""
        if origin and (name := self._offer.databases_for(request.key)[0]) and self._offer.assignee(name):
            fix = f"remove spec.from, or {self._offer.its_owner} must remove {name} from spec.tenants.assign"
            raise Refusal(TenantReason.INVALID, "an assigned database cannot be a branch", fix)
        if stored is None:
            return
        if stored.branch is None:
            if origin:
                problem = f"database {stored.database} is no branch, and spec.from cannot be added later"
                raise Refusal(TenantReason.INVALID, problem, "remove spec.from, or choose another metadata.name")
        elif stored.branch.uid != request.metadata.uid:
            raise Refusal(TenantReason.CREATING, "waiting until the branch of the previous object is dropped")
        elif stored.branch.origin != origin:
            fix = f"set it to {stored.branch.origin} again. For another database, {FRESH}"
            raise Refusal(TenantReason.INVALID, "spec.from cannot be changed or removed", fix)

    def with_branch(self, tenant: Tenant, origin: str) -> Tenant:
        """Return the tenant with its branch's record. A new copy of a template still lacks its spare."""
        now, record = self._circumstances.now, tenant.record
        if (expires := expiry(tenant.request, tenant.manifest, now)) <= now:
            fix = f"for a fresh branch, {FRESH}"
            raise Refusal(TenantReason.EXPIRED, f"the branch expired at {format_time(expires)}", fix)
        if record.branch is not None:
            self._require_consent(record.branch.source)
            if is_broken(record, self._ownership):
                raise Refusal(TenantReason.CREATING, "waiting until the rest of the lost branch is dropped")
            return replace(tenant, record=replace(record, branch=replace(record.branch, expires=expires)))
        uid, definition = tenant.request.metadata.uid, self._circumstances.definition
        branch = Branch(origin=origin, uid=uid, expires=expires, definition=definition)
        if origin == EMPTY:
            return replace(tenant, record=replace(record, branch=branch))
        template = self._ownership.templates[self._template(origin)]
        branch = replace(branch, source=template.source, size=template.size)
        return replace(tenant, record=replace(record, branch=branch), spare="")

    def with_spare(self, tenant: Tenant) -> Tenant:
        """Give a new branch the next spare, if one is left."""
        if tenant.spare is None or tenant.record.branch is None:
            return tenant
        return replace(tenant, spare=next(self._spares[tenant.record.branch.origin], ""))

    def _template(self, name: str) -> str:
        offer = self._offer
        if (desired := offer.templates.get(name)) is None:
            near = nearest(name, (EMPTY, *offer.templates))
            fix = f"did you mean {near}?" if near else f"{offer.its_owner} must add it to spec.templates"
            raise Refusal(TenantReason.INVALID, f"spec.from names the unknown template {name}", fix)
        self._require_consent(desired.source)
        if (serving := desired.serving(self._ownership)) is None:
            problem = f"template {name} awaits its first refresh. The status of cluster {offer.cluster} has its state"
            raise Refusal(TenantReason.WAITING_FOR_CLUSTER, problem)
        return serving

    def _require_consent(self, source: SourceDatabase | None) -> None:
        if source is not None and source in self._circumstances.withdrawn:
            raise Refusal(TenantReason.NOT_ALLOWED, *not_listed(source, self._offer))


def is_broken(record: TenantRecord, ownership: Ownership) -> bool:
    """True if a branch's login has outlasted its database. That of an empty branch also comes before it."""
    is_new = record.branch is not None and record.branch.source is None and record.database not in ownership.databases
    return not is_new and not ownership.is_usable(record.database)
