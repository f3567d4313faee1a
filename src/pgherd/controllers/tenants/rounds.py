"""Runs the rounds in which a cluster's ``PostgresDatabase`` objects are accepted, served and released.

Invariants: no pass waits for a round. Without a reading of the primary, nothing is accepted or released. A cluster
without tenants has no rounds, and a round in which nothing has changed writes nothing.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import cached_property, partial

from msgspec.structs import replace

from pgherd.act.clients import Clients
from pgherd.controllers.current import CLUSTER
from pgherd.controllers.tenants.host import Host, host_of
from pgherd.controllers.tenants.lineages import Lineages
from pgherd.controllers.tenants.report import TenantReporter
from pgherd.controllers.tenants.sources import Sources, last_report, source_of
from pgherd.controllers.tenants.templates import TemplateRounds
from pgherd.controllers.tenants.visits import RECHECK, Visit, Visitor
from pgherd.desired.tenants.admission import admit
from pgherd.desired.tenants.branches import Circumstances
from pgherd.desired.tenants.offer import Offer
from pgherd.desired.tenants.pair import Lineage, Pair
from pgherd.desired.tenants.tenant import Tenant
from pgherd.errors import DatabaseError, KubernetesError, NotLeading, PgherdError, Unreachable
from pgherd.facts.databases.ownership import Ownership, TenantRecord
from pgherd.facts.key import Key
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.objects.templates import listed_templates
from pgherd.facts.objects.tenants import (
    Answer,
    DatabaseRequest,
    ListedTenant,
    TenantReason,
    TenantState,
    listed_tenants,
)
from pgherd.facts.unknown import Unknown
from pgherd.kube.queue import Queue, work
from pgherd.kube.resources import PODS, POSTGRES_DATABASES, POSTGRESQLS, SECRETS
from pgherd.kube.store import Change
from pgherd.lanes import computed
from pgherd.observe.tenants import TenantReader
from pgherd.plan.tenants.directions import with_directions
from pgherd.plan.tenants.removal import ended_branches, held_records, list_tenants
from pgherd.plan.tenants.status import request_status, stalls_at
from pgherd.planning.passes import PlannedPass
from pgherd.postgres.connection import Address, connect
from pgherd.postgres.ownership import read_ownership

logger = logging.getLogger(__name__)

WORKERS = 16
"""Clusters whose rounds run at the same time."""
AT_ONCE = 4
"""Tenants of one cluster that are visited at the same time."""
TIME_SLICE = 2.0
"""Seconds in which a round starts visits."""
SOON, RETRY = 0.2, 5.0
"""Seconds until the round that continues this one, and until the one after an error."""
Decisions = Mapping[Key, Tenant | Answer]


@dataclass(frozen=True)
class TenantRounds:
    """``request_pass`` queues a pass of the cluster itself."""

    clients: Clients
    reader: TenantReader
    reporter: TenantReporter
    is_managed: Callable[[PostgresqlResource], bool]
    request_pass: Callable[[Key], None]
    queue: Queue[Key] = field(default_factory=Queue, repr=False)
    hosts: dict[Key, Host | Unknown] = field(default_factory=dict, repr=False)
    visits: dict[Key, dict[TenantRecord, Visit]] = field(default_factory=dict, repr=False)
    lineages: Lineages = field(default_factory=Lineages, repr=False)

    @cached_property
    def templates(self) -> TemplateRounds:
        sources = Sources(self.reader.caches)
        return TemplateRounds(self.clients, self.reporter, sources, self.hosts, self.queue.add, self.request_pass)

    def on_change(self, change: Change) -> None:
        """Queue the clusters of a changed object or Secret, a deleted cluster, and the receivers of a new report."""
        caches, touched, sources = self.reader.caches, set[Key](), self.templates.sources
        if change.resource is PODS and last_report(change.old) != last_report(change.new):
            self._wake(receiver for key in change.clusters for receiver in sources.receivers(key))
        if change.resource in (POSTGRESQLS, POSTGRES_DATABASES) and change.new is None:
            touched |= {key for key in change.clusters if key in self.hosts or self.reader.requests(key)}
        if change.resource is POSTGRESQLS and change.new is None:
            touched.update(*(self.lineages.put(key, None) for key in change.clusters))
            self._wake(receiver for key in change.clusters for receiver in sources.put(key, None))
        for view in filter(None, (change.old, change.new)):
            if isinstance(view, DatabaseRequest):
                touched |= {*view.clusters, *self.lineages.concerned_with(view.key)}
            elif change.resource is SECRETS and (owner := view.metadata.owner(POSTGRES_DATABASES.kind)):
                request = caches.get(POSTGRES_DATABASES, view.metadata.namespace, owner.name)
                touched |= {request.cluster} if request else set()
        for key in touched:
            self.queue.add(key)

    async def follow(self, planned: PlannedPass, *, access: bool) -> None:
        """Take over the result of a pass, and queue a round if the cluster has anything to do with tenants."""
        key, resource = planned.observed.key, planned.observed.resource
        spec = planned.context.postgresql.spec if planned.context else None
        consents = spec is not None and (spec.tenants is not None or bool(spec.templates))
        if consents or self.reader.requests(key) or listed_tenants(resource) or listed_templates(resource):
            self.hosts[key] = await computed(host_of, planned, access=access)
            self._wake([key])
        else:
            self._evict(key)
        self._wake(self.templates.sources.put(key, await source_of(planned, access=access)))
        for other in self.lineages.follow(planned):
            self.queue.add(other)

    async def run(self) -> None:
        """Work until cancelled. Raises NotLeading."""
        tasks = [asyncio.create_task(work(one.queue, one.reconcile, WORKERS)) for one in (self, self.templates)]
        try:
            await asyncio.gather(*tasks)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def reconcile(self, key: Key) -> None:
        """Run one round, and schedule the next."""
        CLUSTER.set(key)
        try:
            await self._round(key)
        except NotLeading:
            raise
        except PgherdError as error:
            logger.warning("%s: tenants: %s; next try in %.1f s", key, error, self.queue.retry(key, at_least=RETRY))
        else:
            self.queue.reset_backoff(key)

    def _wake(self, clusters: Iterable[Key]) -> None:
        """Queue both kinds of rounds."""
        for key in clusters:
            self.queue.add(key)
            self.templates.queue.add(key)

    async def _round(self, key: Key) -> None:
        host, requests = self._host(key), self.reader.requests(key)
        if host is None:
            return
        if isinstance(host, Unknown):
            waiting = Answer(TenantReason.WAITING_FOR_CLUSTER, host.reason)
            await self._direct(key, requests, {request.key: waiting for request in requests})
            return
        ownership = await self._ownership(host.offer, host.address, writable=True)
        if isinstance(ownership, Ownership) and isinstance(host.address, Address):
            await self._serve_all(host, host.address, ownership)
            return
        decisions = await computed(admit, requests, host.offer, ownership, (), Circumstances(datetime.now(UTC)))
        await self._direct(key, requests, decisions)
        if host.standby_leader is not None:
            await self._list_standby(host, host.standby_leader)

    def _host(self, key: Key) -> Host | Unknown | None:
        """Return None if the cluster is another operator's, or if its pass must come first."""
        caches = self.reader.caches
        resource = caches.get(POSTGRESQLS, *key)
        if resource is None or not self.is_managed(resource):
            self._evict(key)
            is_missing = resource is None and caches.watches(POSTGRESQLS, key.namespace)
            return Unknown(f"cluster {key} does not exist. Check spec.cluster of this object") if is_missing else None
        host = self.hosts.get(key)
        if host is None and self.reader.requests(key):
            self.request_pass(key)
        return None if isinstance(host, Host) and not host.is_current(caches) else host

    def _pair(self, key: Key) -> Pair:
        def is_current(lineage: Lineage) -> bool:
            resource = self.reader.caches.get(POSTGRESQLS, *lineage.cluster)
            return resource is not None and resource.metadata.uid == lineage.uid and self.is_managed(resource)

        return self.lineages.pair(key, is_current)

    async def _ownership(self, offer: Offer, address: Address | Unknown, *, writable: bool) -> Ownership | Unknown:
        if isinstance(address, Unknown):
            return address
        key = offer.cluster
        try:
            async with connect(address, writable=writable) as conn:
                return await read_ownership(conn, assigned=offer.consent.assign or ())
        except (DatabaseError, Unreachable) as error:
            logger.info("%s: tenants: %s", key, error)
            self.queue.add_after(key, RETRY)
            return Unknown(f"the operator cannot reach a primary of cluster {key}")

    async def _serve_all(self, host: Host, address: Address, ownership: Ownership) -> None:
        key, offer = host.offer.cluster, host.offer
        before = listed_tenants(self.reader.caches.get(POSTGRESQLS, *key))
        requests, recorded = self.reader.requests(key), await self.reader.recorded(ownership.records)
        pair, circumstances = self._pair(key), self._circumstances(offer, ownership, recorded.definition)
        held = await computed(held_records, offer, pair, ownership, recorded)
        decisions = await computed(admit, requests, offer, ownership, held, circumstances)
        listed = await computed(list_tenants, offer, pair, ownership, recorded, before)
        serves = bool(offer.consent.namespaces or before)  # a clone does not, and keeps the branches that it has copied
        ended = await computed(ended_branches, listed, decisions, recorded, ownership, circumstances) if serves else {}
        if self.lineages.note_unserved(key, (one.owner for one in listed if listed[one].state != TenantState.SERVED)):
            self.queue.add_after(key, SOON)  # their events went unheard until now

        tenants = [one for one in decisions.values() if isinstance(one, Tenant)]
        logins = {*(tenant.record.role for tenant in tenants), *(record.role for record in ended)}
        released = [one for one in listed if listed[one].state == TenantState.RELEASED and one.role not in logins]
        visits = self._visits_of(key, [*(tenant.record for tenant in tenants), *released, *ended])
        tenants.sort(key=lambda tenant: _urgency(tenant, visits.get(tenant.record)))

        deadline = time.monotonic() + TIME_SLICE
        announce = self.reporter.announce
        visitor = Visitor(self.clients, self.reader, host, pair, address, ownership, visits, announce, deadline)
        await self._serve_tenants(visitor, tenants)
        await self._refuse(requests, decisions)
        removals = [partial(visitor.remove, one, keeps_login=bool(listed[one].keeps_login)) for one in released]
        removals += [partial(visitor.drop, one, reason, recorded.objects[one.owner]) for one, reason in ended.items()]
        await _together(partial(self._remove, key, removal) for removal in removals)
        await _together(partial(self._expire, visitor, one) for one in requests if _is_expired(decisions[one.key]))
        if serves:
            await self._list(host, before, [_with_error(listed[one], visits.get(one), decisions) for one in listed])

        waits = [visit.seconds_left(host) for visit in visits.values()] + ([] if host.digest else [RECHECK])
        expiries = (record.branch.expires for record in ownership.records if record.branch and record not in ended)
        waits += [(expiry - circumstances.now).total_seconds() for expiry in expiries if serves]
        if waits:
            self.queue.add_after(key, max(min(waits), TIME_SLICE))

    def _circumstances(self, offer: Offer, ownership: Ownership, definition: str) -> Circumstances:
        sources = {one.source for one in offer.templates.values()}
        sources |= {one.branch.source for one in ownership.records if one.branch and one.branch.source}
        withdrawn = {one for one in sources if self.templates.sources.is_withdrawn(one, offer.cluster)}
        return Circumstances(datetime.now(UTC), definition, withdrawn)

    async def _direct(self, key: Key, requests: Sequence[DatabaseRequest], decisions: Decisions) -> None:
        """Answer the objects of a cluster that accepts no writes, and say which one does."""
        pair = self._pair(key)
        listed = listed_tenants(self.reader.caches.get(POSTGRESQLS, *key))
        self.lineages.note_unserved(key, [*decisions, *(Key(one.namespace, one.name) for one in listed)])
        answers = ((request, decisions[request.key]) for request in requests)
        directed = {
            one.key: with_directions(answer, one, pair) for one, answer in answers if isinstance(answer, Answer)
        }
        await self._refuse(requests, directed)

    async def _list_standby(self, host: Host, leader: Address) -> None:
        """List the tenants that the standby has served or would serve. Its NetworkPolicy admits those listed."""
        key, offer = host.offer.cluster, host.offer
        before = listed_tenants(self.reader.caches.get(POSTGRESQLS, *key))
        if not (offer.consent.namespaces or before):
            return
        ownership = await self._ownership(offer, leader, writable=False)
        if isinstance(ownership, Unknown):
            return
        recorded, pair = await self.reader.recorded(ownership.records), self._pair(key)
        entries = (await computed(list_tenants, offer, pair, ownership, recorded, before)).values()
        namespaces = {one.namespace for one in before}
        listed = [one for one in entries if one.namespace in namespaces or offer.consent.admits(one.namespace)]
        await self._list(host, before, listed)
        self.queue.add_after(key, SOON if list(before) != listed else RECHECK)  # replay causes no event

    def _visits_of(self, key: Key, records: Iterable[TenantRecord]) -> dict[TenantRecord, Visit]:
        """Return the cluster's memory of visits, and forget all other records."""
        known = self.visits.get(key, {})
        self.visits[key] = {record: known[record] for record in records if record in known}
        return self.visits[key]

    async def _serve_tenants(self, visitor: Visitor, tenants: Sequence[Tenant]) -> None:
        """Visit the tenants, and tell the templates how many still need a spare, or that one was taken."""
        key, demand = visitor.host.offer.cluster, self.templates.demand
        await _together(partial(self._serve, visitor, tenant) for tenant in tenants)
        without = (one for one in tenants if one.spare is not None and one.spare not in visitor.taken)
        waiting = Counter(one.manifest.spec.from_ or "" for one in without)
        if visitor.taken or waiting != demand.get(key, {}):
            demand[key] = waiting
            self.templates.queue.add(key)

    async def _serve(self, visitor: Visitor, tenant: Tenant) -> None:
        key = tenant.offer.cluster
        if (answer := await visitor.serve(tenant)) is None:
            self.queue.add_after(key, SOON)
            return
        for one in listed_templates(self.reader.caches.get(POSTGRESQLS, *key)) if tenant.spare == "" else ():
            if one.name == tenant.manifest.spec.from_ and one.copy_problem:
                answer = Answer(answer.reason, f"{answer.message}. In cluster {key}, {one.copy_problem}")
        await self._report(tenant.request, visitor.host.with_warning(answer), tenant)

    async def _remove(self, key: Key, removal: Callable[[], Awaitable[Answer | None]]) -> None:
        if await removal() is None:
            self.queue.add_after(key, SOON)
            self.templates.queue.add(key)  # for the number of branches, and the space

    async def _expire(self, visitor: Visitor, request: DatabaseRequest) -> None:
        try:
            await visitor.delete_secret(request)
        except KubernetesError as error:  # a policy of one namespace must not end the round
            logger.warning("%s", error)
            self.queue.add_after(request.cluster, error.retry_after or RETRY)

    async def _refuse(self, requests: Iterable[DatabaseRequest], decisions: Decisions) -> None:
        answers = ((request, decisions[request.key]) for request in requests)
        await _together(partial(self._report, request, one) for request, one in answers if isinstance(one, Answer))

    async def _report(self, request: DatabaseRequest, answer: Answer, tenant: Tenant | None = None) -> None:
        now = datetime.now(UTC)
        status = request_status(request, answer, tenant, now)
        if (stalls := stalls_at(status)) is not None:
            self.queue.add_after(request.cluster, (stalls - now).total_seconds() + SOON)
        try:
            await self.reporter.write_status(request, status)
        except KubernetesError as error:  # a policy of one namespace must not end the round
            logger.warning("%s", error)
            self.queue.add_after(request.cluster, error.retry_after or RETRY)

    async def _list(self, host: Host, before: Sequence[ListedTenant], listed: Sequence[ListedTenant]) -> None:
        if list(before) != listed and host.is_current(self.reader.caches):
            await self.reporter.write_list(host.resource, "tenants", listed)
            if {one.namespace for one in before} != {one.namespace for one in listed}:
                self.request_pass(host.offer.cluster)  # for its NetworkPolicy

    def _evict(self, key: Key) -> None:
        self.hosts.pop(key, None)
        self.visits.pop(key, None)
        self.templates.evict(key)
        self.lineages.note_unserved(key, ())


def _is_expired(decision: Tenant | Answer) -> bool:
    return isinstance(decision, Answer) and decision.reason is TenantReason.EXPIRED


def _urgency(tenant: Tenant, last: Visit | None) -> tuple[bool, float]:
    """Put new and edited objects first, and then those that have waited longest."""
    request = tenant.request
    is_answered = request.status.observed_generation == request.metadata.generation
    return is_answered, last.at if last else 0.0


def _with_error(entry: ListedTenant, last: Visit | None, decisions: Decisions) -> ListedTenant:
    """Show the cluster's owner why a tenant is not ready, or is not removed."""
    decision = decisions.get(Key(entry.namespace, entry.name)) if entry.state == TenantState.SERVED else None
    answer = last.answer if last else decision
    if not isinstance(answer, Answer) or not answer.reason.is_error:
        return entry
    return replace(entry, message=f"{answer.reason}: {answer.message}"[:300])


async def _together(jobs: Iterable[Callable[[], Awaitable[None]]]) -> None:
    """Run the jobs in order, a few at a time. The first error is raised once all have ended."""
    remaining = iter(jobs)

    async def worker() -> None:
        for job in remaining:
            await job()
            await asyncio.sleep(0)  # an idle tenant awaits nothing

    for result in await asyncio.gather(*(worker() for _ in range(AT_ONCE)), return_exceptions=True):
        if result is not None:
            raise result
