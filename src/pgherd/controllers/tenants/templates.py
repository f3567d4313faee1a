"""Runs the rounds in which a receiver's templates are refreshed, copied and dropped.

They have a queue of their own, because a copy can take minutes, and neither a pass nor a tenant may wait for it.
Invariants: an error stays with its template. The memory only saves work; a new operator continues from the records.
"""

from __future__ import annotations

import asyncio
import dataclasses
import logging
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime

from msgspec.structs import replace

from pgherd.act.clients import Clients
from pgherd.act.templates import TemplateActor
from pgherd.controllers.current import CLUSTER
from pgherd.controllers.tenants.host import Host
from pgherd.controllers.tenants.report import TenantReporter
from pgherd.controllers.tenants.sources import Sources
from pgherd.errors import NotLeading, PgherdError, Unreachable
from pgherd.facts.databases.template_facts import TemplateFacts
from pgherd.facts.key import Key
from pgherd.facts.objects.templates import ListedTemplate, listed_templates
from pgherd.facts.unknown import Unknown
from pgherd.kube.queue import Queue
from pgherd.kube.resources import POSTGRESQLS
from pgherd.observe.templates import read_filled, read_orphans, why_copies_are_full
from pgherd.plan.tenants.steps import AbandonRefresh, BeginRefresh, DropCopy, FinishRefresh, PrepareSpare, TemplateStep
from pgherd.plan.tenants.templates import after_failure, plan_template, template_names
from pgherd.postgres.connection import Address, connect
from pgherd.postgres.ownership import read_ownership

logger = logging.getLogger(__name__)

RETRY, RECHECK = 10.0, 60.0
"""Seconds until the round after an error or during a refresh, and until any other."""
LONGEST_PROBLEM = 2000


@dataclass
class _Memory:
    """What is known about one primary.

    ``errors`` has a template's last error and the time of its retry, until it has no step left.
    """

    primary: tuple[str, str]
    full_because: str | None = None
    errors: dict[str, tuple[str, float]] = field(default_factory=dict)


@dataclass(frozen=True)
class TemplateRounds:
    """``hosts`` is shared with the tenants' rounds. ``request_round`` queues one of these."""

    clients: Clients
    reporter: TenantReporter
    sources: Sources
    hosts: Mapping[Key, Host | Unknown] = field(repr=False)
    request_round: Callable[[Key], None]
    request_pass: Callable[[Key], None]
    queue: Queue[Key] = field(default_factory=Queue, repr=False)
    demand: dict[Key, Mapping[str, int]] = field(default_factory=dict, repr=False)
    _memories: dict[Key, _Memory] = field(default_factory=dict, repr=False)

    def evict(self, key: Key) -> None:
        self.demand.pop(key, None)
        self._memories.pop(key, None)

    async def reconcile(self, key: Key) -> None:
        """Take at most one step, and schedule the next round."""
        CLUSTER.set(key)
        try:
            await self._round(key)
        except NotLeading:
            raise
        except PgherdError as error:
            logger.info("%s: templates: %s", key, error)
            self.queue.add_after(key, RETRY)

    async def _round(self, key: Key) -> None:
        entries = {one.name: one for one in self._listed(key)}
        host = self._host(key)
        if host is None or not (host.offer.templates or entries) or not isinstance(host.address, Address):
            return
        memory = self._memories.get(key)
        if memory is None or memory.primary != (host.address.host, host.started):
            memory = self._memories[key] = _Memory((host.address.host, host.started))
        facts = await self._observe(host, host.address, memory)
        names = template_names(host.offer, facts.ownership)
        plans = [plan_template(host.offer, facts, entries.get(name, ListedTemplate(name=name))) for name in names]
        errors = {name: memory.errors.get(name, ("", 0.0)) for name in names}
        entries = {one.name: replace(one, copy_problem=one.copy_problem or errors[one.name][0]) for _, one in plans}
        memory.errors = {one.name: errors[one.name] for step, one in plans if step and errors[one.name][1]}
        await self._list(host, entries)
        is_busy = any(step or entry.refreshing or entry.retry_at or entry.waits_for for step, entry in plans)
        self.queue.add_after(key, RETRY if is_busy else RECHECK)
        possible = [(step, one.name) for step, one in plans if step and errors[one.name][1] <= time.monotonic()]
        if possible and not host.pause(self.sources.caches) and self._host(key) is not None:
            # One step for each observation, because all share the volume. A copy can take long, and goes last.
            step, name = min(possible, key=lambda one: (isinstance(one[0], PrepareSpare), entries[one[1]].spares))
            entries[name] = await self._take(host, host.address, step, entries[name], memory)
            await self._list(host, entries)
            self.request_round(key)
            self.queue.add(key)

    def _host(self, key: Key) -> Host | None:
        host = self.hosts.get(key)
        return host if isinstance(host, Host) and host.is_current(self.sources.caches) else None

    def _listed(self, key: Key) -> tuple[ListedTemplate, ...]:
        return listed_templates(self.sources.caches.get(POSTGRESQLS, *key))

    async def _observe(self, host: Host, address: Address, memory: _Memory) -> TemplateFacts:
        key = host.offer.cluster
        sources = {one.source: self.sources.facts(one.source, key) for one in host.offer.templates.values()}
        async with connect(address, writable=True) as conn:
            if memory.full_because is None:
                memory.full_because = await why_copies_are_full(conn)
            ownership, filled, orphans = await read_ownership(conn), await read_filled(conn), await read_orphans(conn)
        storage = dataclasses.replace(host.storage, full_because=memory.full_because, orphans=orphans)
        now, demand = datetime.now(UTC), self.demand.get(key, {})
        return TemplateFacts(
            ownership=ownership,
            storage=storage,
            sources=sources,
            now=now,
            primary=host.primary,
            filled=filled,
            demand=demand,
        )

    async def _take(
        self, host: Host, address: Address, step: TemplateStep, entry: ListedTemplate, memory: _Memory
    ) -> ListedTemplate:
        """Run a step, and return the template's entry with the failure of a refresh."""
        key, problem = host.offer.cluster, step.problem if isinstance(step, AbandonRefresh) else ""
        self.clients.check_leadership()
        logger.info("%s: template %s: %s", key, entry.name, step.describe())
        try:
            await self._run(TemplateActor(self.clients.kube, self.sources.caches, host.offer, address), step, memory)
        except NotLeading:
            raise
        except PgherdError as error:
            logger.warning("%s: template %s: %s: %s", key, entry.name, step.describe(), error)
            if not isinstance(step, BeginRefresh):
                memory.errors[entry.name] = (str(error), time.monotonic() + RETRY)
                return entry
            problem = str(error)
        if problem and isinstance(step, BeginRefresh | AbandonRefresh):
            message = f"the refresh of template {entry.name} in cluster {key} has failed: {problem}"
            self.reporter.tell([step.record.source.cluster], "RefreshFailed", message, is_warning=True)
            return after_failure(entry, problem[:LONGEST_PROBLEM], datetime.now(UTC))
        return entry

    async def _run(self, actor: TemplateActor, step: TemplateStep, memory: _Memory) -> None:
        key = actor.offer.cluster
        match step:
            case BeginRefresh(record=record):
                sender = self.sources.sender(record.source, key, record.rules)
                if sender is None or not await actor.begin(step, sender):
                    memory.errors[record.template] = ("", time.monotonic() + RETRY)
                    return
                message = f"masked rows of {record.source} are being copied to template {record.template} of {key}"
                self.reporter.tell((key, record.source.cluster), "RefreshStarted", message)
            case FinishRefresh(record=record):
                await actor.finish(step)
                message = f"template {record.template} of {key} has the masked rows of {record.source}"
                self.reporter.tell((key, record.source.cluster), "Refreshed", message)
            case AbandonRefresh():
                await actor.abandon(step)
            case DropCopy():
                await actor.drop(step.name)
            case PrepareSpare():
                await self._prepare(actor, step, memory)

    async def _prepare(self, actor: TemplateActor, step: PrepareSpare, memory: _Memory) -> None:
        """Copy a template while it is desired, and while the primary stays. A lost server would never answer."""
        key, record = actor.offer.cluster, step.record
        copying = asyncio.create_task(actor.prepare(step))
        try:
            while not (await asyncio.wait([copying], timeout=1.0))[0]:
                host = self.hosts.get(key)
                if not isinstance(host, Host) or isinstance(host.address, Unknown):
                    raise Unreachable(f"cluster {key} has no primary")
                if (host.address.host, host.started) != memory.primary:
                    raise Unreachable(f"cluster {key} has another primary")
                if record.template not in host.offer.templates or self.sources.is_withdrawn(record.source, key):
                    return
            copying.result()
        finally:
            while copying.cancel():  # after the first request, psycopg waits for the server to confirm it
                await asyncio.wait([copying], timeout=RETRY)

    async def _list(self, host: Host, entries: Mapping[str, ListedTemplate]) -> None:
        key = host.offer.cluster
        before, after = self._listed(key), tuple(entries.values())
        if before != after and self._host(key) is not None:
            await self.reporter.write_list(host.resource, "templates", after)
            if [one.warnings for one in before] != [one.warnings for one in after]:
                self.request_pass(key)
