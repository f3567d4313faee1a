"""The reconciliation loop: observe one cluster, plan, act.

Invariants: a pass works from state, never from an event. It never sleeps. It runs at most one step with client impact.
A failure affects only that cluster's conditions, events and backoff. Computing happens outside the event loop
(:mod:`pgherd.lanes`). The status keeps moving while a step waits (:mod:`pgherd.controllers.meanwhile`).
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from typing import Any

from pgherd.act.clients import Clients
from pgherd.act.objects import patch_object
from pgherd.act.operations import release_orphans
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.controllers.counters import PassCounters, PassResult
from pgherd.controllers.current import CLUSTER
from pgherd.controllers.dead_leaders import INPUTS, DeadLeaders
from pgherd.controllers.events import EventMessage
from pgherd.controllers.historian import Historian
from pgherd.controllers.lost_definition import HELD, deleted_with_crd
from pgherd.controllers.meanwhile import Meanwhile
from pgherd.controllers.report import Reporter
from pgherd.controllers.roll_call import RollCall
from pgherd.controllers.rollout import Rollout
from pgherd.controllers.schedule import SOON, PassEnd, schedule
from pgherd.controllers.second_writers import SecondWriters
from pgherd.controllers.standbys import Standbys
from pgherd.controllers.surveys import Surveys
from pgherd.controllers.tenants.rounds import TenantRounds
from pgherd.controllers.unfinished import Unfinished, all_transient
from pgherd.errors import NotLeading, PgherdError
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.deletion_protection import is_protected
from pgherd.facts.key import Key
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.observed import Observed
from pgherd.fields.seen_configuration import SeenConfiguration
from pgherd.kube.queue import Priority, Queue
from pgherd.kube.resources import (
    CLAIMS,
    CONFIG_MAPS,
    ENDPOINTS,
    NODES,
    PODS,
    POSTGRES_DATABASES,
    POSTGRES_OPERATIONS,
    POSTGRESQLS,
    SECRETS,
    STATEFUL_SETS,
    Resource,
)
from pgherd.kube.store import Change
from pgherd.lanes import COSTLY_BYTES, computed, metered
from pgherd.observe.databases import Databases
from pgherd.observe.members import Silences
from pgherd.observe.observer import Observer
from pgherd.observe.trials import Trials
from pgherd.plan.deletion.only_copy import keeps_data
from pgherd.plan.deletion.tear_down import UNMANAGED, describe_kept
from pgherd.plan.plan import Plan, Section
from pgherd.plan.secrets.restored_secrets import original_namespace, plan_restored_secrets
from pgherd.planning.passes import PlannedPass, is_deleting, plan_pass, plan_tear_down
from pgjobs.keys import ROLLING_UPDATE_FLAG

logger = logging.getLogger(__name__)

GATHER = 1.0
"""Seconds between the rolling update flag on one pod and the pass that acts on it. People flag several pods one after
another; a pass in between would hand the leadership to a member that is flagged next."""
HEARD_BY_PATRONI: tuple[Resource[Any], ...] = (PODS, CONFIG_MAPS, ENDPOINTS)


@dataclass(frozen=True)
class Controller:
    """Reconciles clusters. ``configuration`` returns the current settings; ``is_managed`` selects the resources."""

    observer: Observer
    clients: Clients
    databases: Databases
    reporter: Reporter
    historian: Historian
    queue: Queue[Key]
    configuration: Callable[[], OperatorConfiguration]
    is_managed: Callable[[PostgresqlResource], bool]
    rollout: Rollout
    dead_leaders: DeadLeaders
    tenants: TenantRounds
    seen_configuration: Callable[[], SeenConfiguration | None] = SeenConfiguration
    """The version of the object from which ``configuration`` comes; None until it is known."""
    deleted: dict[Key, PostgresqlResource] = field(default_factory=dict)
    """Resources whose deletion was observed. Only these are torn down; an unobserved deletion removes nothing."""
    recheck: set[Key] = field(default_factory=set)
    """Clusters whose pods or Patroni's objects changed since the last pass. Patroni learns of such a change by a watch
    of its own, so its answer may be older than the event that woke us. Such a cluster gets a second pass."""
    costly: set[Key] = field(default_factory=set)
    """Clusters whose last pass took much CPU time."""
    counters: PassCounters = field(default_factory=PassCounters)
    unfinished: Unfinished = field(default_factory=Unfinished)
    trials: Trials = field(default_factory=Trials)
    silences: Silences = field(default_factory=Silences)
    surveys: Surveys = field(default_factory=Surveys)
    roll_call: RollCall = field(default_factory=RollCall)
    second_writers: SecondWriters = field(default_factory=SecondWriters)
    standbys: Standbys = field(default_factory=Standbys)

    def on_change(self, change: Change) -> None:
        """Queue the affected clusters. Live changes take priority over the initial list."""
        self.tenants.on_change(change)
        if change.resource is POSTGRES_DATABASES:
            return
        self._follow_deletions(change)
        self.rollout.on_change(change)
        self.dead_leaders.on_change(change)
        touched = self.observer.caches.on_node(change) if change.resource is NODES else change.clusters
        if change.resource in HEARD_BY_PATRONI and not change.initial:
            self.recheck.update(touched)
        for key in touched:
            for standby in self.standbys.affected_by(key, self.observer.caches, self.configuration()):
                self.queue.add(standby, Priority.CHANGE)
            if change.resource in INPUTS:
                self.dead_leaders.queue.add(key, Priority.RESYNC if change.initial else Priority.CHANGE)
            if _asks_for_a_new_pod(change):
                self.queue.add_after(key, GATHER, Priority.CHANGE)
            else:
                self.queue.add(key, Priority.RESYNC if change.initial else Priority.CHANGE)

    def _follow_deletions(self, change: Change) -> None:
        """Track the deleted clusters.

        A teardown ends when the cluster returns. A restore of its namespace begins with the claims.
        """
        is_new_claim = change.resource is CLAIMS and change.old is None and change.new is not None
        for key in change.clusters:
            if isinstance(change.old, PostgresqlResource) and change.new is None:
                self.deleted[key] = change.old
            elif change.resource is POSTGRESQLS:
                self.deleted.pop(key, None)
            elif is_new_claim and key in self.deleted and not self.observer.caches.get(STATEFUL_SETS, *key):
                del self.deleted[key]
                logger.warning("%s: the deletion ends, because someone has created a claim for the cluster", key)

    def resync_all(self) -> None:
        """Queue every cluster at resync priority."""
        self.counters.resynced_at = time.time()
        for key in self.observer.caches.clusters():
            self.queue.add(key, Priority.RESYNC)

    async def reconcile(self, key: Key) -> None:
        """Run one pass and schedule the next."""
        started = time.monotonic()
        CLUSTER.set(key)
        try:
            result = await self._metered_pass(key)
        except NotLeading:
            raise
        except PgherdError as error:
            seconds = self.queue.retry(key, at_least=getattr(error, "retry_after", None) or 0.0)
            logger.warning("%s: %s; next try in %.1f s", key, error, seconds)
            if all_transient([error]):
                resource = self.observer.caches.get(POSTGRESQLS, *key) or self.deleted.get(key)
                self.unfinished.note(key, resource.metadata.generation if resource else 0, moved=False)
            else:
                self.unfinished.evict(key)
            self.counters.aborted.add(key)
            result = PassResult.FAILED
        except Exception:
            self.counters.aborted.add(key)
            self.counters.passed(PassResult.UNEXPECTED, time.monotonic() - started)
            raise
        if result is not None:
            self.counters.passed(result, time.monotonic() - started)

    async def _metered_pass(self, key: Key) -> PassResult | None:
        resource = self.observer.caches.get(POSTGRESQLS, *key)
        is_large = resource is not None and len(resource.spec) > COSTLY_BYTES
        with metered(costly=is_large or key in self.costly) as meter:
            try:
                return await self._pass(key)
            finally:
                if meter.measured and resource is not None:
                    self.costly.add(key)
                else:
                    self.costly.discard(key)

    async def _pass(self, key: Key) -> PassResult | None:
        """Observe, plan and act. Returns None if the pass was skipped."""
        heard = key in self.recheck
        self.recheck.discard(key)
        resource = self.observer.caches.get(POSTGRESQLS, *key)
        tombstone = await self._tombstone(key) if resource is None else None
        target = resource or tombstone
        if target is None or self.is_managed(target):
            await self._redirect_restored_secrets(key)
        if target is None:
            await release_orphans(self.clients.kube, self.observer.caches.children(POSTGRES_OPERATIONS, key))
        if target is None or not self.is_managed(target):
            self._evict(key)
            return None
        if tombstone is not None and await self.clients.kube.find(POSTGRESQLS.at(*key)) is not None:
            return None  # it was recreated; the event is still to come
        began_at, config = time.monotonic(), self.configuration()
        planned = await self._observe_and_plan(target, config, gone=resource is None)
        self.standbys.follow(planned.observed, lambda source: self.queue.add_after(source, SOON))
        is_current = key in self.deleted if resource is None else await self._is_newest(planned.observed, resource)
        if not is_current or not await self.rollout.begin(planned, config):
            self.queue.add_after(key, SOON)
            return None
        self.reporter.tell_failovers(planned.observed, await self.historian.begin(planned, config))
        meanwhile = Meanwhile(planned, self.clients, self.reporter, partial(self._plan_again, target, config))
        outcome = await meanwhile.act()
        await self.historian.end(planned, outcome, config)
        self.counters.observe(planned.observed)
        self.roll_call.follow(planned.observed)
        self.second_writers.follow(planned)
        self.surveys.follow(planned, access=self.databases.access)
        await self.tenants.follow(planned, access=self.databases.access)
        result = self.counters.note(planned.plan, outcome)
        if resource is None:
            self.counters.evict(key)
        errors = [failure.error for failures in outcome.failed.values() for failure in failures]
        try:
            latest, failures = meanwhile.latest, self.queue.failures(key)
            target = await self.reporter.report(latest, outcome, failures, gone=resource is None) or target
            self.counters.aborted.discard(key)
        except NotLeading:
            raise
        except PgherdError as refusal:
            self.counters.aborted.add(key)
            errors.append(refusal)
            result = PassResult.FAILED
        if (unwritten := self.historian.trouble(key)) is not None:
            errors.append(unwritten)
        await self.rollout.end(planned, began_at)
        self._settle(planned, gone=resource is None)
        end = PassEnd(
            errors, changed=bool(outcome.done), heard=heard, resource=target, has_gaps=key in self.reporter.gaps
        )
        schedule(self.queue, planned, end)
        self.unfinished.follow(planned, end)
        return result

    async def _redirect_restored_secrets(self, key: Key) -> None:
        """Keep the applications of a restored namespace from the original cluster, before the resource is restored."""
        caches = self.observer.caches
        children = (one for kind in HEARD_BY_PATRONI if caches.has(kind) for one in caches.children(kind, key))
        if original := original_namespace(key, children):
            for step in plan_restored_secrets(key, original, caches.store(SECRETS)):
                await patch_object(self.clients.kube, step)
                logger.info("%s: %s: %s", key, step.describe(), step.reason)

    def _evict(self, key: Key) -> None:
        """Drop the state about a cluster that is gone, or that another operator manages."""
        self.counters.evict(key)
        self.surveys.evict(key)
        self.roll_call.evict(key)
        self.second_writers.evict(key)
        self.standbys.evict(key)
        self.reporter.evict(key)
        self.unfinished.evict(key)

    async def _tombstone(self, key: Key) -> PostgresqlResource | None:
        """Return the last known state of a deleted resource, if its cluster must be torn down."""
        resource = self.deleted.get(key)
        if resource is None or not self.is_managed(resource) or not await deleted_with_crd(self.clients.kube, resource):
            return resource
        self.deleted.pop(key, None)
        logger.error(
            "%s: the resource is gone because the CustomResourceDefinition was deleted; the cluster keeps running, "
            "unmanaged until both are applied again",
            key,
        )
        return None

    async def _observe_and_plan(
        self, resource: PostgresqlResource, config: OperatorConfiguration, *, gone: bool
    ) -> PlannedPass:
        now = datetime.now(UTC)
        seen = self.seen_configuration() if self.configuration() is config else None
        observed = replace(await self.observer.observe(resource.key, resource, config), configuration=seen)
        if gone or is_deleting(observed):
            planned = await computed(plan_tear_down, observed, config, now, gone=gone)
            if not gone and any(planned.plan.steps) and await deleted_with_crd(self.clients.kube, resource):
                return replace(planned, plan=Plan(resource.key, (Section("deletion", blocked=(HELD,)),)))
            return planned
        observed = replace(observed, instances=self.silences.note(resource.key, observed.instances, time.monotonic()))
        observed = replace(observed, rollout_wait_reason=self.rollout.rollout_wait_reason(resource, config))
        trial = partial(self.trials.results, self.clients.kube)
        return await plan_pass(observed, config, self.databases, now, trial)

    async def _plan_again(self, before: PostgresqlResource, config: OperatorConfiguration) -> PlannedPass | None:
        """Observe and plan while the pass acts. Returns None if the resource is gone, another one, or outdated."""
        resource = self.observer.caches.get(POSTGRESQLS, *before.key)
        if resource is None or resource.metadata.uid != before.metadata.uid or not self.is_managed(resource):
            return None
        planned = await self._observe_and_plan(resource, config, gone=False)
        return planned if await self._is_newest(planned.observed, resource) else None

    async def _is_newest(self, observed: Observed, resource: PostgresqlResource) -> bool:
        """False if a new operation names no generation, and the server has a newer manifest. That one is cached.

        The watch on operations may be ahead of the one on clusters, and an operation requested after a manifest change
        must see that change. This follows the observation, because an operation can arrive during it.
        """
        if all(one.status.phase or one.spec.manifest_generation is not None for one in observed.operations or ()):
            return True
        newest = await self.clients.kube.find(POSTGRESQLS.at(*resource.key))
        if newest is None:
            return True  # its deletion is on the way
        self.observer.caches.absorb(POSTGRESQLS, newest)
        return (newest.metadata.uid, newest.metadata.generation) == (
            resource.metadata.uid,
            resource.metadata.generation,
        )

    def _settle(self, planned: PlannedPass, *, gone: bool) -> None:
        """Record that a teardown is complete, or that roles and databases are in the desired state.

        ``gone`` marks a teardown pass. A deletion that arrived during any other pass still needs one.
        """
        key = planned.observed.key
        if planned.unsettled or is_deleting(planned.observed):
            self.observer.named.doubt(key)
        if is_deleting(planned.observed) or key in self.deleted:
            if gone and not any(planned.plan.steps) and not planned.plan.blocked:
                self._end_deletion(planned.observed)
            self.databases.evict(key)
            self.trials.evict(key)
            self.silences.evict(key)
            self.roll_call.evict(key)
        elif planned.context is not None and isinstance(catalogs := planned.observed.catalogs, Catalogs):
            if catalogs.is_whole and not planned.plan.read_again:
                self.databases.settle(planned.observed, planned.context)
            else:
                self.databases.read_again(key)

    def _end_deletion(self, observed: Observed) -> None:
        self.deleted.pop(observed.key, None)
        if is_protected(observed.resource):
            logger.warning("%s: %s", observed.key, UNMANAGED)
            self.reporter.tell(observed, EventMessage("Delete", UNMANAGED, "Warning"))
        elif keeps_data(observed, self.configuration()):
            logger.warning("%s: %s", observed.key, describe_kept(observed))
            self.reporter.tell(observed, EventMessage("Delete", describe_kept(observed), "Warning"))


def _asks_for_a_new_pod(change: Change) -> bool:
    """True if the change sets the rolling update flag on a pod."""
    if change.resource is not PODS or change.old is None or change.new is None:
        return False
    before, after = (view.metadata.annotations.get(ROLLING_UPDATE_FLAG) for view in (change.old, change.new))
    return after is not None and after != before
