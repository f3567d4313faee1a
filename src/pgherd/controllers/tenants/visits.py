"""Observes, plans and acts for one tenant at a time, and remembers the result while its facts stay the same.

Invariants: an error becomes the answer of its own tenant. No step runs for an object or a manifest that has changed
since the tenant was accepted. The memory only saves work; a new operator visits every tenant.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import groupby

from pgherd.act.clients import Clients
from pgherd.act.objects import delete
from pgherd.act.tenants import run_tenant_step
from pgherd.controllers.tenants.host import Host
from pgherd.desired.tenants.pair import Pair
from pgherd.desired.tenants.tenant import Tenant
from pgherd.errors import Conflict, DatabaseError, NotLeading, PgherdError, Unreachable
from pgherd.facts.databases.ownership import OwnedRole, Ownership, TenantRecord
from pgherd.facts.databases.tenant_facts import TenantFacts, TenantSecrets
from pgherd.facts.objects.tenants import Answer, DatabaseRequest, TenantReason
from pgherd.facts.secret import Secret
from pgherd.facts.unknown import Unknown
from pgherd.kube.resources import POSTGRES_DATABASES, SECRETS
from pgherd.observe.databases import CACHE_TTL
from pgherd.observe.passwords import password_fits
from pgherd.observe.tenants import TenantReader, impatient_session, read_inside
from pgherd.plan.databases.sql_steps import SqlStep
from pgherd.plan.steps import Delete
from pgherd.plan.tenants.hold import hold_of
from pgherd.plan.tenants.removal import removal_steps
from pgherd.plan.tenants.serving import awaited_copy, desired_password, plan_tenant
from pgherd.plan.tenants.steps import DropBranch, TakeSpare, TenantStep
from pgherd.postgres.connection import Address
from pgherd.postgres.ownership import read_ownership
from pgherd.postgres.passwords import draw_password

logger = logging.getLogger(__name__)

FIRST_RETRY, RECHECK = 2.0, 60.0
"""Seconds. The second is the longest wait after a failure, and the shortest between two checks of the contents."""
MOST_PLANS = 5
"""A new tenant needs four: for the database, its contents and the Secret, and one without steps."""
LOCK_NOT_AVAILABLE = "55P03"


class Outdated(Exception):
    """The object or the cluster has changed. Its event causes another round."""


@dataclass(frozen=True)
class Visit:
    """The result for one record. ``inputs`` are the facts that are known without a login to its database."""

    answer: Answer
    inputs: tuple[object, ...] = field(repr=False)
    digest: str
    failures: int
    at: float = field(default_factory=time.monotonic)

    def seconds_left(self, host: Host) -> float:
        """Return how long the answer holds if the inputs stay. All databases share one digest."""
        if self.failures:
            lasts = min(FIRST_RETRY * 2.0 ** min(self.failures - 1, 10), RECHECK)
        else:
            lasts = CACHE_TTL if self.digest == host.digest else RECHECK
        return self.at + lasts - time.monotonic()


@dataclass(frozen=True)
class Visitor:
    """Visits the tenants of one round. After ``deadline`` it starts no visit, so that new objects get their turn."""

    clients: Clients
    reader: TenantReader
    host: Host
    pair: Pair
    address: Address
    ownership: Ownership
    visits: dict[TenantRecord, Visit]
    starting: Callable[[TenantRecord, TenantStep], None]
    deadline: float
    taken: set[str] = field(default_factory=set)
    """The spares that have become branches in this round."""

    async def serve(self, tenant: Tenant) -> Answer | None:
        """Bring a tenant to its desired state. None means that the next round must do it."""
        if waiting := awaited_copy(tenant):
            return waiting  # each copy causes a round, in which all others would ask the API server for their Secret
        inputs: tuple[object, ...] = ()
        try:
            secrets = await self.reader.secrets(tenant)
            inputs = self._inputs(tenant, self.ownership, secrets)
            if (known := self._known(tenant.record, inputs)) or time.monotonic() > self.deadline:
                return known
            answer, facts = await self._converge(tenant, secrets)
            inputs = self._inputs(tenant, facts.ownership, facts.secrets)
        except NotLeading:
            raise
        except (Outdated, Conflict):
            return None
        except PgherdError as error:
            answer = _failure(tenant.record, error)
        return self._remember(tenant.record, answer, inputs)

    async def remove(self, record: TenantRecord, *, keeps_login: bool) -> Answer | None:
        """Apply ``spec.removal`` to a released tenant. None means that the next round must continue."""
        steps = tuple(removal_steps(record, self.host.offer, self.ownership, keeps_login=keeps_login))
        return await self._take_away(record, steps, lambda now: not hold_of(now, record, self.host.offer, self.pair))

    async def drop(self, record: TenantRecord, reason: str, seen: DatabaseRequest | Unknown | None) -> Answer | None:
        """Drop a branch that has ended, if its object is still as it was ``seen``."""
        step = DropBranch(reason)
        return await self._take_away(record, (step,), None if isinstance(seen, Unknown) else partial(_is_same, seen))

    async def delete_secret(self, request: DatabaseRequest) -> None:
        """Delete the Secret of an expired object. Raises KubernetesError."""
        namespace, name = request.metadata.namespace, request.status.secret
        secret = self.reader.caches.get(SECRETS, namespace, name)
        owner = secret.metadata.owner(POSTGRES_DATABASES.kind) if secret and not secret.metadata.deleting else None
        if secret is not None and owner is not None and owner.uid == request.metadata.uid:
            reason, uid = "its branch has expired", secret.metadata.uid
            await delete(
                self.clients.kube, Delete(reason=reason, kind="Secret", namespace=namespace, name=name, uid=uid)
            )

    async def _take_away(
        self,
        record: TenantRecord,
        steps: tuple[TenantStep, ...],
        allows: Callable[[DatabaseRequest | None], bool] | None,
    ) -> Answer | None:
        """Run the steps if the object ``allows`` it, as the API server has it now."""
        if not steps or self.host.pause(self.reader.caches):
            self.visits.pop(record, None)
            return Answer(TenantReason.AVAILABLE)
        if (known := self._known(record, steps)) or time.monotonic() > self.deadline:
            return known
        try:
            if allows is None or allows(await self._request(record)):
                await self._act(record, steps)
        except NotLeading:
            raise
        except Outdated:
            return None
        except PgherdError as error:
            return self._remember(record, _failure(record, error), steps)
        return None

    async def _converge(self, tenant: Tenant, secrets: TenantSecrets) -> tuple[Answer, TenantFacts]:
        ownership = self.ownership
        for _ in range(MOST_PLANS):
            facts = await self._observe(tenant, ownership, secrets)
            plan = plan_tenant(tenant, facts, self.host.pause(self.reader.caches))
            if isinstance(plan, Answer):
                return plan, facts
            await self._confirm_request(tenant)
            ownership = await self._act(tenant.record, plan)
            if not ownership.confirms(tenant.record):
                raise Outdated
            secrets = await self.reader.secrets(tenant)
            repeated = plan[0]
        raise PgherdError(f"{repeated.describe()}: the step has no lasting effect. To fix: stop what undoes it")

    async def _observe(self, tenant: Tenant, ownership: Ownership, secrets: TenantSecrets) -> TenantFacts:
        role, password = tenant.record.role, desired_password(tenant, secrets, draw_password)
        stored = ownership.roles.get(role, OwnedRole()).verifier
        fits = stored is not None and isinstance(password, Secret) and await password_fits(role, stored, password)
        return TenantFacts(ownership, secrets, password, fits, await read_inside(self.address, tenant, ownership))

    async def _request(self, record: TenantRecord) -> DatabaseRequest | None:
        return await self.clients.kube.find(POSTGRES_DATABASES.at(*record.owner))

    async def _confirm_request(self, tenant: Tenant) -> None:
        """Ask the server, because the deletion of a Secret can arrive before that of its object."""
        now = await self._request(tenant.record)
        if now is None or now.metadata.deleting or not _is_same(tenant.request, now):
            raise Outdated

    async def _act(self, record: TenantRecord, steps: Sequence[TenantStep]) -> Ownership:
        """Run the steps, and return the record's role and database afterwards."""
        lookup = self.host.offer.lookup
        names = (record.role, record.database, lookup.role if lookup else "")
        assigned = [record.database] if self.host.offer.assignee(record.database) else []
        for database, group in groupby(steps, lambda step: step.inside if isinstance(step, SqlStep) else "postgres"):
            async with impatient_session(self.address, database) as conn:
                for step in group:
                    self.clients.check_leadership()
                    if not self.host.is_current(self.reader.caches):
                        raise Outdated
                    self.starting(record, step)
                    await run_tenant_step(self.clients.kube, conn, record, step)
                    if isinstance(step, TakeSpare):
                        self.taken.add(step.spare)
                ownership = await read_ownership(conn, *names, assigned=assigned)
        return ownership

    def _inputs(self, tenant: Tenant, ownership: Ownership, secrets: TenantSecrets) -> tuple[object, ...]:
        request, offer = tenant.request.metadata, tenant.offer
        return (
            (request.uid, request.generation),
            (offer.consent.connection_limit, offer.hosts, offer.authorities, offer.lookup),
            (self.address.host, self.host.started, self.host.pause(self.reader.caches)),
            (ownership.roles.get(tenant.record.role), ownership.databases.get(tenant.record.database)),
            tenant.spare if tenant.record.role not in ownership.roles else None,
            secrets,
        )

    def _known(self, record: TenantRecord, inputs: tuple[object, ...]) -> Answer | None:
        last = self.visits.get(record)
        return last.answer if last and last.inputs == inputs and last.seconds_left(self.host) > 0 else None

    def _remember(self, record: TenantRecord, answer: Answer, inputs: tuple[object, ...]) -> Answer:
        before = self.visits[record].failures if record in self.visits else 0
        failures = 0 if answer.reason is TenantReason.AVAILABLE else before + 1
        self.visits[record] = Visit(answer, inputs, self.host.digest, failures)
        return answer


def _is_same(seen: DatabaseRequest | None, now: DatabaseRequest | None) -> bool:
    if seen is None or now is None:
        return seen is now
    return (now.metadata.uid, now.metadata.generation) == (seen.metadata.uid, seen.metadata.generation)


def _failure(record: TenantRecord, error: PgherdError) -> Answer:
    logger.info("PostgresDatabase %s: %s", record.owner, error)
    is_locked = isinstance(error, DatabaseError) and error.sqlstate == LOCK_NOT_AVAILABLE
    may_be_locked = is_locked or isinstance(error, Unreachable)
    fix = f". If this lasts, end the open transactions of role {record.role}" if may_be_locked else ""
    return Answer(TenantReason.FAILED, f"{error}{fix}")
