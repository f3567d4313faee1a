"""Finds the causes of a change by comparing the manifest and configuration with those last reconciled."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

import msgspec

from pgherd.api.configuration.compat import displayed
from pgherd.api.configuration.crd_form import default_configuration
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.configuration.options import all_options, value_of
from pgherd.columns import UNPROCESSED
from pgherd.facts.objects.differences import compare
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.objects.view import fields
from pgherd.fields.paths import SENSITIVE
from pgherd.history.edits import creation_of, edits_between
from pgherd.history.ledger import Cause, Ledger, Origin
from pgherd.history.requests import cause_of
from pgherd.plan.operations.steps import ForOperation
from pgherd.plan.plan import Plan
from pgjobs.values import parse_time

HIDDEN = "…"
"""Placeholder for a value that may be secret."""
NOT_SHOWN = "a redacted value changed, such as an environment variable or a key"
DEFERRED = 5
"""Number of changes of the configuration that are kept for steps that wait."""


@dataclass(frozen=True)
class News:
    """Inputs of a pass other than the manifest.

    ``settings`` is the operator's configuration. ``writer`` is the manifest's last field manager and time, if known.
    ``first`` is true for the cluster's first pass with these settings; they do not cause later passes, unless their
    steps have to wait (:func:`deferring`). ``waits`` is true while some do.
    """

    settings: Mapping[str, Any] = field(default_factory=dict)
    first: bool = False
    waits: bool = field(default=False, kw_only=True)
    writer: tuple[str, datetime | None] = ("", None)
    operations: Sequence[PostgresOperation] = ()


def is_changed(ledger: Ledger, resource: PostgresqlResource) -> bool:
    """True if the spec has changed since it was last reconciled."""
    return ledger.generation not in (0, resource.metadata.generation)


def causes_of(ledger: Ledger, resource: PostgresqlResource, plan: Plan, news: News) -> tuple[Cause, ...]:
    """Return the causes of the planned steps; empty if they continue the last entry."""
    requested = {step.operation: step for step in plan.effects if isinstance(step, ForOperation)}
    noted = {cause.note for cause in ledger.open.causes} if ledger.open is not None else set()
    causes = [cause_of(requested[name], news.operations) for name in sorted(requested.keys() - noted)]
    if is_changed(ledger, resource):
        spec = visible(fields(resource.spec))
        changes = compare("postgresql", {"spec": ledger.spec}, {"spec": spec})
        edits = edits_between(ledger.spec, spec)
        writer = _unless_recorded(ledger, news.writer)
        causes.append(Cause(Origin.MANIFEST, changes, *writer, note="" if changes else NOT_SHOWN, edits=edits))
    elif not ledger.entries and msgspec.json.decode(resource.status) in (None, "", {}, UNPROCESSED):
        created = resource.metadata.creation_timestamp
        causes.append(Cause(Origin.CREATION, at=parse_time(created), edits=(creation_of(fields(resource.spec)),)))
    causes += _new_settings(ledger, news)
    resumed = ledger.deferred if not news.waits and (causes or ledger.open is None) else ()
    return (*resumed, *causes)


def _new_settings(ledger: Ledger, news: News) -> tuple[Cause, ...]:
    changes = compare("", ledger.settings, news.settings) if news.first and ledger.settings else ()
    return (Cause(Origin.CONFIGURATION, changes),) if changes else ()


def has_to_wait(plan: Plan, rollout_wait: str) -> bool:
    """True if a change waits for other clusters or for a maintenance window. It then begins without a new cause."""
    return any(item.awaits_window or item.because == rollout_wait for item in plan.blocked)


def deferring(ledger: Ledger, news: News) -> Ledger:
    """Keep the changes of the configuration while steps wait, so that a later entry can name them."""
    if not news.waits:
        return msgspec.structs.replace(ledger, deferred=()) if ledger.deferred else ledger
    under_way = (cause for cause in (ledger.open.causes if ledger.open else ()) if cause.origin is Origin.CONFIGURATION)
    new = (*(cause for cause in under_way if cause not in ledger.deferred), *_new_settings(ledger, news))
    if not new:
        return ledger
    return msgspec.structs.replace(ledger, deferred=(*ledger.deferred, *new)[-DEFERRED:], settings=dict(news.settings))


def _unless_recorded(ledger: Ledger, writer: tuple[str, datetime | None]) -> tuple[str, datetime | None]:
    """Return an unknown writer if this one's write explains an earlier change.

    Kubernetes keeps no entry for a manager that has only removed fields, so the newest entry is then an older one.
    """
    _, at = writer
    causes = (cause for entry in ledger.entries for cause in entry.causes)
    times = (cause.at for cause in causes if cause.at and cause.origin in (Origin.CREATION, Origin.MANIFEST))
    return ("", None) if at and any(at <= earlier for earlier in times) else writer


def handled(ledger: Ledger, resource: PostgresqlResource, settings: Mapping[str, Any]) -> Ledger:
    """Remember the manifest and the settings as they are now."""
    if settings != ledger.settings:
        ledger = msgspec.structs.replace(ledger, settings=dict(settings))
    if ledger.generation == resource.metadata.generation:
        return ledger
    return msgspec.structs.replace(ledger, spec=visible(fields(resource.spec)), generation=resource.metadata.generation)


def settings_of(config: OperatorConfiguration, version: str) -> dict[str, Any]:
    """Return the options that differ from their defaults, and the operator's version."""
    settings: dict[str, Any] = {"pgherd": version}
    defaults = default_configuration()
    for path, option in all_options().items():
        if value_of(config, path) != value_of(defaults, path):
            section = settings.setdefault(option.section, {}) if option.section else settings
            section[option.key] = HIDDEN if option.key in SENSITIVE else visible(displayed(config, path))
    return settings


def last_writer(managed_fields: Sequence[Mapping[str, Any]]) -> tuple[str, datetime | None]:
    """Return the manager and time of the latest write by a manager that owns a part of the spec."""
    entries = [entry for entry in managed_fields if entry.get("time") and "f:spec" in (entry.get("fieldsV1") or {})]
    newest = max(entries, key=lambda entry: str(entry["time"]), default=None)
    return (str(newest.get("manager", "")), datetime.fromisoformat(newest["time"])) if newest else ("", None)


def visible(value: Any) -> Any:
    """Redact possible secrets. Environment variables keep their names; storage keys are hidden entirely."""
    if isinstance(value, Mapping):
        return {key: _hidden(below) if key in SENSITIVE else visible(below) for key, below in value.items()}
    return [visible(item) for item in value] if isinstance(value, list) else value


def _hidden(value: Any) -> Any:
    if isinstance(value, list):
        return [{"name": item["name"]} if isinstance(item, Mapping) and "name" in item else HIDDEN for item in value]
    return HIDDEN
