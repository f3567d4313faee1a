"""Records each cluster's history in the ConfigMap ``<cluster>-history``.

Invariant: steps are recorded before they run (:mod:`pgherd.history`). A change with client impact is closed once the
cluster settles. Other changes are closed with the next one, so they cost one request. A failure to write the history is
logged and never blocks a pass. The same ConfigMap has the cluster's :mod:`~pgherd.planning.published_settings`.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import Any

from pgherd import __version__
from pgherd.act.outcome import Failure, Outcome
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.controllers.forecasts import Forecasts
from pgherd.controllers.report import is_transient
from pgherd.controllers.write_pauses import WritePauses
from pgherd.errors import AlreadyExists, Forbidden, Invalid, NotFound, NotLeading, PgherdError
from pgherd.facts.key import Key
from pgherd.facts.objects.config_and_storage import ConfigMap
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.history import causes, recording
from pgherd.history.causes import News
from pgherd.history.failovers import Leadership, leadership_of, new_failovers, note_leadership
from pgherd.history.ledger import Cause, Ledger, Origin
from pgherd.history.pages import history_of, load, manifest_of, store
from pgherd.history.recording import Times
from pgherd.history.requests import note_results
from pgherd.kube.caches import Caches
from pgherd.kube.client import Kube, Preconditions
from pgherd.kube.resources import CONFIG_MAPS, POSTGRESQLS, Ref
from pgherd.lanes import computed
from pgherd.plan.plan import Plan
from pgherd.planning import published_settings
from pgherd.planning.passes import PlannedPass, is_deleting

logger = logging.getLogger(__name__)

FORECAST_ORIGINS = frozenset({Origin.MANIFEST, Origin.CONFIGURATION, Origin.OPERATION})
"""Causes for which a forecast is recorded, to compare with the outcome."""
PATIENCE = 600.0
"""Seconds until the next attempt after a write was forbidden."""


@dataclass(frozen=True)
class _AtRest:
    """A cluster's state when its history was complete. While it is unchanged, the history is not decoded."""

    generation: int
    leadership: Leadership


@dataclass
class Historian:
    """Writes the histories.

    ``_records`` holds those that the caches lack, because they are unwritten or cannot be listed. ``_configured`` holds
    the configuration of each cluster's last pass. ``_published`` holds the settings that the caches lack.
    """

    kube: Kube
    caches: Caches
    pauses: WritePauses
    forecasts: Forecasts = field(default_factory=Forecasts)
    leading_since: datetime = field(default_factory=lambda: datetime.now(UTC))
    _records: dict[Key, Ledger] = field(default_factory=dict, repr=False)
    _unwritten: dict[Key, PgherdError] = field(default_factory=dict, repr=False)
    _at_rest: dict[Key, _AtRest] = field(default_factory=dict, repr=False)
    _configured: dict[Key, OperatorConfiguration] = field(default_factory=dict, repr=False)
    _settings: tuple[OperatorConfiguration, Mapping[str, Any]] | None = field(default=None, repr=False)
    _published: dict[Key, str] = field(default_factory=dict, repr=False)
    _changed_options: tuple[OperatorConfiguration, tuple[str, ...]] | None = field(default=None, repr=False)
    _silent_until: float = 0.0

    async def begin(self, planned: PlannedPass, config: OperatorConfiguration) -> tuple[Cause, ...]:
        """Write down what the plan is about to do, or that it has nothing left to do. Raises only NotLeading.

        Returns the failovers that were not in the history before.
        """
        observed = planned.observed
        resource = observed.resource
        if resource is None or is_deleting(observed):
            self.evict(observed.key)
            return ()
        times = Times(datetime.now(UTC), self.leading_since)
        state = _AtRest(resource.metadata.generation, leadership_of(observed, times.now))
        first = self._configured.get(observed.key) is not config
        self._configured[observed.key] = config
        unwritten = self._note_settings(planned, config) or observed.key in self._unwritten
        quiet = not planned.plan.effects and not first and self._at_rest.get(observed.key) == state
        if quiet and not unwritten and not self.forecasts.is_ready(observed.key):
            return ()
        previous, record = await computed(self._caught_up, resource, state.leadership, times)
        failovers = new_failovers(previous, record)
        if planned.context is None:
            # Patroni also fails over while the manifest is invalid.
            if failovers or unwritten:
                await self._write(resource, record, config)
            return failovers
        record = self.forecasts.added(observed.key, record)
        record = note_results(record, observed.operations or ())
        waits = causes.has_to_wait(planned.plan, observed.rollout_wait_reason)
        news = News(self._settings_of(config), first, waits=waits, operations=observed.operations or ())
        if planned.plan.effects or causes.is_changed(record, resource):
            self._at_rest.pop(observed.key, None)
            record = causes.deferring(await self._undertake(planned, config, record, news), news)
        elif planned.plan.wait is None and not planned.unsettled:
            record = recording.rest(causes.deferring(record, news), map(str, planned.plan.blocked), times)
            self._at_rest[observed.key] = state
        elif waits:
            record = causes.deferring(record, news)
        record = self.pauses.follow(planned, record)
        if unwritten or _is_worth_writing(previous, record):
            await self._write(resource, record, config)
        elif record != previous:
            self._records[observed.key] = record
        await self.pauses.wait_for_first_write(planned)
        return failovers

    async def end(self, planned: PlannedPass, outcome: Outcome, config: OperatorConfiguration) -> None:
        """Write down what failed. Raises only NotLeading."""
        resource, key = planned.observed.resource, planned.observed.key
        failures = [failure for failures in outcome.failed.values() for failure in failures]
        if resource is None or is_deleting(planned.observed) or not failures:
            return
        previous = await computed(self._record, key)
        record = await computed(_with_failures, previous, failures)
        if record == previous:
            return
        if all(is_transient(failure.error) for failure in failures):
            self._records[key] = record
        else:
            await self._write(resource, record, config)

    def trouble(self, key: Key) -> PgherdError | None:
        """Return the error that kept the history from being written. Another pass must retry."""
        return self._unwritten.get(key)

    def evict(self, key: Key) -> None:
        """The cluster is gone; Kubernetes removes the record with the resource."""
        self._records.pop(key, None)
        self._unwritten.pop(key, None)
        self._at_rest.pop(key, None)
        self._configured.pop(key, None)
        self._published.pop(key, None)
        self.pauses.evict(key)
        self.forecasts.evict(key)

    def _note_settings(self, planned: PlannedPass, config: OperatorConfiguration) -> bool:
        """Keep the cluster's settings for the next write. True if the stored ones differ."""
        key = planned.observed.key
        stored = self.caches.get(CONFIG_MAPS, key.namespace, history_of(key.name))
        if planned.context is None and stored is None:
            return False  # a manifest that was never valid gets no objects
        if self._changed_options is None or self._changed_options[0] is not config:
            self._changed_options = (config, published_settings.changed_options(config))
        text = published_settings.published(config, self._changed_options[1], planned.observed, planned.context)
        if stored is not None and stored.data.get(published_settings.KEY) == text:
            self._published.pop(key, None)
            return False
        is_known = self._published.get(key) == text
        self._published[key] = text
        return not (is_known and CONFIG_MAPS.kind in self.caches.refusals(key.namespace))

    def _caught_up(self, resource: PostgresqlResource, leadership: Leadership, times: Times) -> tuple[Ledger, Ledger]:
        """Return the history without and with the failovers since the last pass."""
        previous = self._record(resource.key)
        if resource.key not in self._records:
            previous = recording.rested(previous, resource.reconciled_since(), times)
        return previous, note_leadership(previous, leadership, times.now)

    def _record(self, key: Key) -> Ledger:
        if (record := self._records.get(key)) is not None:
            return record
        stored = self.caches.get(CONFIG_MAPS, key.namespace, history_of(key.name))
        return load(stored.data) if stored is not None else Ledger()

    async def _undertake(
        self, planned: PlannedPass, config: OperatorConfiguration, record: Ledger, news: News
    ) -> Ledger:
        """Add the plan's steps and their causes."""
        resource, times = planned.observed.resource, Times(datetime.now(UTC), self.leading_since)
        assert resource is not None
        if causes.is_changed(record, resource):
            news = replace(news, writer=await self._writer(resource))
        reasons, begun = await computed(_begun, record, resource, planned.plan, news, times)
        if begun.number > record.number and {cause.origin for cause in reasons} & FORECAST_ORIGINS:
            await self.forecasts.start(begun.entries[-1].number, planned.observed, config, times.now)
            return self.forecasts.added(resource.key, begun)
        return begun

    def _settings_of(self, config: OperatorConfiguration) -> Mapping[str, Any]:
        """The same for all clusters until the configuration changes."""
        if self._settings is None or self._settings[0] is not config:
            self._settings = (config, causes.settings_of(config, __version__))
        return self._settings[1]

    async def _writer(self, resource: PostgresqlResource) -> tuple[str, datetime | None]:
        """Fetch the manifest's last field manager and the time of its change. The caches omit both."""
        try:
            whole = await self.kube.get(POSTGRESQLS.whole().at(*resource.key))
        except PgherdError:
            return "", None
        return causes.last_writer(whole["metadata"].get("managedFields") or ())

    async def _write(self, resource: PostgresqlResource, record: Ledger, config: OperatorConfiguration) -> None:
        key = resource.key
        self._records[key] = record
        if time.monotonic() < self._silent_until:
            return
        stored = await computed(store, record, config.logging_rest_api.cluster_history_entries)
        manifest = manifest_of(resource, self.caches.label, stored)
        if key in self._published:
            manifest["data"] = {**manifest["data"], published_settings.KEY: self._published[key]}
        try:
            await self._put(resource, manifest)
        except NotLeading:
            raise
        except Forbidden as refusal:
            self._silent_until = time.monotonic() + PATIENCE
            self._unwritten.pop(key, None)
            logger.warning("no history is kept: %s. To fix: let the operator create and patch ConfigMaps", refusal)
        except PgherdError as error:
            self._unwritten[key] = error
        else:
            self._unwritten.pop(key, None)
            del self._records[key]
            if CONFIG_MAPS.kind in self.caches.refusals(key.namespace):
                self._records[key] = stored.ledger

    async def _put(self, resource: PostgresqlResource, manifest: Mapping[str, Any]) -> ConfigMap:
        """Patch or create the ConfigMap. One left by an earlier cluster of this name is deleted first."""
        ref = CONFIG_MAPS.of(manifest)
        cached = self.caches.get(CONFIG_MAPS, ref.namespace, ref.name)
        owner = cached.metadata.owner(POSTGRESQLS.kind) if cached is not None else None
        if cached is not None and owner is not None and owner.uid != resource.metadata.uid:
            await self.kube.delete(ref, Preconditions(uid=cached.metadata.uid))
            cached = None
        changes = {part: manifest[part] for part in ("data", "binaryData")}
        if cached is not None:
            try:
                return await self.kube.patch(ref, changes)
            except NotFound:
                pass
            except Invalid:
                return await self._shorten(ref, changes)
        try:
            pages = {name: page for name, page in manifest["binaryData"].items() if page is not None}
            return await self.kube.create(CONFIG_MAPS, {**manifest, "binaryData": pages})
        except AlreadyExists:
            return await self.kube.patch(ref, changes)

    async def _shorten(self, ref: Ref[ConfigMap], changes: Mapping[str, Any]) -> ConfigMap:
        """Write a record that has outgrown its ConfigMap (1 MiB) without the older half of its pages."""
        stored = await self.kube.get(ref.resource.whole().at(ref.namespace, ref.name))
        pages = sorted(stored.get("binaryData") or {})
        removed = dict.fromkeys(pages[: (len(pages) + 1) // 2])
        return await self.kube.patch(ref, {**changes, "binaryData": removed | changes["binaryData"]})


def _begun(
    record: Ledger, resource: PostgresqlResource, plan: Plan, news: News, times: Times
) -> tuple[tuple[Cause, ...], Ledger]:
    reasons = causes.causes_of(record, resource, plan, news)
    return reasons, recording.begin(causes.handled(record, resource, news.settings), plan, reasons, times)


def _with_failures(record: Ledger, failures: Sequence[Failure]) -> Ledger:
    return recording.fail(record, {recording.identity(failure.step): str(failure.error) for failure in failures})


def _is_worth_writing(previous: Ledger, record: Ledger) -> bool:
    """True for new steps, causes and forecasts. The end of steps without client impact can wait for the next change."""
    if record == previous:
        return False
    before, after = previous.entries[-1:], record.entries[-1:]
    # An operator that starts later needs the leader to report the failovers that it has missed.
    if (record.number, record.timeline, record.leader) != (previous.number, previous.timeline, previous.leader):
        return True
    if not before or record.deferred != previous.deferred:
        return True
    pairs = zip(previous.entries, record.entries, strict=False)
    if any((old.forecast, old.causes) != (new.forecast, new.causes) for old, new in pairs):
        return True
    going_on = {step.identity: step for step in before[0].steps if not step.ended}
    begun = any(step.identity not in going_on for step in after[0].steps if not step.ended)
    ended = after[0].ended is not None and any(step.noticeable or step.failed for step in after[0].steps)
    return begun or ended or bool(after[0].waiting)
