"""Plans the next step for one template of a receiver, and derives its entry in the status.

Invariants, after whichever step the operator stops:

* No refresh begins unless both manifests name each other.
* The previous refresh serves until the next one is complete.
* A source that is missing or unreadable causes no drop, except that of an unfinished refresh.
* No refresh and no copy begins that would fill the volume beyond :data:`FULLEST`.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import cached_property

from msgspec.structs import replace

from pgherd.desired.tenants.branches import not_listed
from pgherd.desired.tenants.offer import Offer
from pgherd.desired.tenants.templates import DesiredTemplate
from pgherd.facts.databases.branches import TemplateRecord
from pgherd.facts.databases.ownership import Ownership
from pgherd.facts.databases.template_facts import SourceFacts, TemplateFacts
from pgherd.facts.objects.templates import ListedTemplate
from pgherd.plan.tenants.steps import (
    AbandonRefresh,
    BeginRefresh,
    DropCopy,
    FinishRefresh,
    PrepareSpare,
    TemplateStep,
)
from pgjobs import HEARTBEAT, Phase, Report
from pgjobs.values import format_time, parse_time

FULLEST = 0.8
FIRST_RETRY, LAST_RETRY = timedelta(minutes=1), timedelta(hours=6)
SILENT_FOR = timedelta(seconds=3 * HEARTBEAT)
OVERDUE = timedelta(hours=1)
"""A refresh that has waited this long for its source is a problem."""
NO_ROOM = f"would fill the volume beyond {FULLEST:.0%}. To fix: raise spec.volume.size, or delete branches"
INTERRUPTED = "the refresh was interrupted: the source's pod no longer reports on it"
NEW_PRIMARY = "the refresh was interrupted: the receiver has another primary"


def template_names(offer: Offer, ownership: Ownership) -> list[str]:
    """Return the desired templates, and those of which something is left."""
    return sorted({*offer.templates, *(role.stock.template for role in ownership.roles.values() if role.stock)})


def plan_template(
    offer: Offer, facts: TemplateFacts, last: ListedTemplate
) -> tuple[TemplateStep | None, ListedTemplate]:
    """Return the next step and the present entry of the template whose previous entry is ``last``."""
    desired = offer.templates.get(last.name)
    if desired is None:
        return next(_drops(facts, last.name, None, "spec.templates lacks it"), None), ListedTemplate(name=last.name)
    template = _Template(desired, offer, facts, last)
    entry = template.entry()
    return next(template.steps(entry), None), entry


def after_failure(entry: ListedTemplate, problem: str, now: datetime) -> ListedTemplate:
    """Return the entry with one more failed refresh.

    A switchover or failover is no problem, and the refresh is repeated at once. That holds only for the first failure,
    because the refresh itself may be what ends each primary.
    """
    if problem == NEW_PRIMARY and not entry.failures:
        return replace(entry, failures=1, refreshing="")
    wait = min(FIRST_RETRY * 2 ** min(entry.failures, 10), LAST_RETRY)
    return replace(entry, problem=problem, failures=entry.failures + 1, retry_at=format_time(now + wait), refreshing="")


def room(facts: TemplateFacts) -> int:
    """Return the bytes that new data may take. A new replica expands thin copies, and the volume's figure lags."""
    ownership, storage = facts.ownership, facts.storage
    sizes = {name: record.size for name, record in ownership.templates.items()}
    spares = sum(sizes.get(spare.copy_of, 0) for spare in ownership.spares.values())
    branches = sum(record.branch.size for record in ownership.records if record.branch)
    in_full = 0 if _is_free(facts) else sum(sizes.values()) + spares + branches
    return int(storage.size * FULLEST) - max(storage.used, in_full)


def _is_free(facts: TemplateFacts) -> bool:
    """True if a copy takes no space."""
    return not (facts.storage.full_because or facts.storage.has_replicas)


def _is_alive(report: Report, now: datetime) -> bool:
    return not report.phase.is_final and now - (parse_time(report.at) or now) <= SILENT_FOR


def _drops(facts: TemplateFacts, name: str, keep: str | None, reason: str) -> Iterator[TemplateStep]:
    """Drop all that belongs to the template, except for the database ``keep`` and its complete spares."""
    ownership = facts.ownership
    for role, spare in ownership.spares.items():
        if spare.template == name and not (spare.copy_of == keep and spare.is_ready and ownership.is_usable(role)):
            yield DropCopy(role, "it is incomplete" if spare.copy_of == keep else reason)
    for role, record in ownership.templates.items():
        if record.template == name and role != keep:
            yield DropCopy(role, reason) if record.is_ready else AbandonRefresh(role, record)


@dataclass(frozen=True)
class _Template:
    desired: DesiredTemplate
    offer: Offer
    facts: TemplateFacts
    last: ListedTemplate

    def steps(self, entry: ListedTemplate) -> Iterator[TemplateStep]:
        """Yield the possible steps, the most urgent first."""
        facts, desired = self.facts, self.desired
        reason = "its source no longer lists this cluster" if self._source.is_withdrawn else "it is outdated"
        for step in _drops(facts, desired.name, self._serving, reason):
            if isinstance(step, AbandonRefresh) and self._is_wanted(step.record):
                yield from self._follow(step.name, step.record)
            else:
                yield step
        wanted = self._wanted_spares
        may_begin = (parse_time(entry.retry_at) or facts.now) <= facts.now
        if self._due and may_begin and not (self._refresh or self._refusal or entry.waits_for):
            request, rules = self.offer.refresh_request, self._source.rules
            record = TemplateRecord(
                template=desired.name,
                source=desired.source,
                began=facts.now,
                rules=rules,
                request=request,
                primary=facts.primary,
            )
            yield BeginRefresh(record, room(facts))
        if self._serving and len(self._spares) < wanted and not entry.copy_problem:
            is_thin = not facts.storage.full_because
            yield PrepareSpare(self._serving, facts.ownership.templates[self._serving], is_thin)
        yield from (DropCopy(name, "it is not needed") for name in self._spares[wanted:])

    def entry(self) -> ListedTemplate:
        facts, record, last = self.facts, self._record, self.last
        inputs = (self._source.rules, self.desired.source, self.offer.refresh_request, self.offer.consent.extensions)
        attempt = hashlib.sha256(repr(inputs).encode()).hexdigest()[:12] if self._source.rules else last.attempt
        is_failing = self._due and attempt == last.attempt and last.failures and not self._refusal
        failed = last if is_failing else ListedTemplate(name=last.name)
        waits_for = self._wait if self._due and not (self._refresh or self._refusal) else ""
        is_overdue = record is not None and self._due is not None and facts.now - self._due > OVERDUE
        need = 0 if record is None or _is_free(facts) else record.size
        lacks_room = record is not None and len(self._spares) < self._wanted_spares and need > room(facts)
        return ListedTemplate(
            name=last.name,
            source=str(self.desired.source),
            refreshed=format_time(record.began) if record else "",
            refreshing=format_time(self._refresh.began) if self._refresh else "",
            request=record.request if record else "",
            size=record.size if record else 0,
            branches=sum(bool(one.branch and one.branch.origin == last.name) for one in facts.ownership.records),
            spares=len(self._spares),
            thin=not facts.storage.full_because,
            full_because=facts.storage.full_because,
            waits_for=waits_for,
            problem=self._refusal or failed.problem or (waits_for if is_overdue else ""),
            copy_problem=f"another copy {NO_ROOM}" if lacks_room else "",
            failures=failed.failures,
            retry_at=failed.retry_at,
            attempt=attempt,
            orphans=facts.storage.orphans,
        )

    def _follow(self, name: str, record: TemplateRecord) -> Iterator[TemplateStep]:
        report = next((one for one in self._source.reports if one.id == name), None)
        if name in self.facts.filled:
            yield FinishRefresh(name, record)
        elif record.primary not in ("", self.facts.primary):
            yield AbandonRefresh(name, record, NEW_PRIMARY)
        elif report is None or not _is_alive(report, self.facts.now):
            has_cause = report is not None and report.phase in (Phase.FAILED, Phase.CANCELLED)
            yield AbandonRefresh(name, record, (report and has_cause and report.message) or INTERRUPTED)

    def _is_wanted(self, refresh: TemplateRecord) -> bool:
        """False for an unfinished refresh that the manifests no longer ask for. Its rules may hide too little."""
        has_its_rules = self._source.rules in ("", refresh.rules)
        return refresh.source == self.desired.source and has_its_rules and not self._source.is_withdrawn

    @cached_property
    def _source(self) -> SourceFacts:
        return self.facts.sources[self.desired.source]

    @cached_property
    def _serving(self) -> str | None:
        return None if self._source.is_withdrawn else self.desired.serving(self.facts.ownership)

    @cached_property
    def _record(self) -> TemplateRecord | None:
        return self.facts.ownership.templates[self._serving] if self._serving else None

    @cached_property
    def _refresh(self) -> TemplateRecord | None:
        records = self.facts.ownership.templates.values()
        return next((one for one in records if one.template == self.desired.name and not one.is_ready), None)

    @cached_property
    def _spares(self) -> list[str]:
        return self.desired.ready_spares(self.facts.ownership) if self._serving else []

    @property
    def _wanted_spares(self) -> int:
        return max(self.desired.spares, self.facts.demand.get(self.desired.name, 0))

    @cached_property
    def _due(self) -> datetime | None:
        """The time since which a refresh is due, as far as that is known; None if none is."""
        record, now = self._record, self.facts.now
        if self.desired.fault is not None:
            return None
        if record is not None and (scheduled := self.desired.due_after(record.began)) <= now:
            return scheduled
        if record is None or self._source.rules not in ("", record.rules):
            return now
        return None if self.offer.refresh_request in ("", record.request) else now

    @property
    def _refusal(self) -> str:
        """Why no refresh begins until a manifest changes."""
        if self.desired.fault is not None:
            return str(self.desired.fault)
        return ". To fix: ".join(not_listed(self.desired.source, self.offer)) if self._source.is_withdrawn else ""

    @property
    def _wait(self) -> str:
        is_busy = any(_is_alive(report, self.facts.now) for report in self._source.reports)
        return self._source.absence or (
            f"cluster {self.desired.source.cluster} runs another refresh" if is_busy else ""
        )
