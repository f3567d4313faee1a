"""Observes one cluster and forecasts the operator's steps.

This runs the operator's own planning code (:mod:`pgherd.planning.passes`), but fills the caches once with list calls
instead of watching. Anything unreadable, such as unreachable pods or forbidden Secrets, is reported as unknown.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from typing import Any
from uuid import uuid4

import msgspec

from pgherd.api.conditions import Reason
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.client.manifests.apply import send
from pgherd.client.manifests.nulls import without_nulls
from pgherd.client.refusals import explained
from pgherd.client.session import Session
from pgherd.client.settings import ASSUMED, UnknownSettings, defaults, of_cluster
from pgherd.client.views.outside import NamedOrPublished, Outside, SurroundingsOrPublished, TeamsOrPublished
from pgherd.client.views.overview import find
from pgherd.client.views.source_objects import fill_followers, fill_partner, fill_source
from pgherd.client.views.templates import consequences
from pgherd.client.views.untried import untried
from pgherd.conditions.details import details_of
from pgherd.desired.databases.secrets import role_secrets
from pgherd.errors import Forbidden, ManifestError, NotFound
from pgherd.facts.deletion_protection import is_protected
from pgherd.facts.key import Key
from pgherd.facts.objects import decoding
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.objects.postgresql import PostgresqlResource, read_status
from pgherd.facts.objects.view import fields
from pgherd.facts.observed import NOT_ASKED, Observed
from pgherd.facts.unknown import Unknown
from pgherd.forecast.durations import Durations
from pgherd.forecast.forecast import Forecast, ForecastStep, Members, forecast
from pgherd.forecast.headline import headline
from pgherd.history.durations import measured, pauses
from pgherd.history.edits import contents_of, creation_of, edits_between
from pgherd.history.intent import of_edit
from pgherd.history.ledger import Edit
from pgherd.history.pages import history_of, load
from pgherd.kube.caches import Caches
from pgherd.kube.client import Selection
from pgherd.kube.optional import is_served
from pgherd.kube.resources import (
    CHILDREN,
    CONFIG_MAPS,
    EVENT_STREAMS,
    OPTIONAL_CHILDREN,
    POSTGRES_OPERATIONS,
    POSTGRESQLS,
    SECRETS,
    STATEFUL_SETS,
    Resource,
)
from pgherd.observe.children import on_request
from pgherd.observe.databases import Databases
from pgherd.observe.observer import Observer
from pgherd.observe.trials import Trials
from pgherd.plan.tenants.warnings import DESTROYS_TENANT
from pgherd.plan.windows import OPEN_FOR, with_open_window
from pgherd.planning.passes import PlannedPass, is_deleting, plan_pass, plan_tear_down
from pgherd.planning.passes import session as http_session
from pgjobs.values import format_time


@dataclass(frozen=True)
class Scenario:
    """A hypothetical change.

    It applies a ``manifest``, possibly of a new cluster, switches to another operator ``config``, creates an
    ``operation``, or opens a maintenance window ``now``.
    """

    manifest: Mapping[str, Any] | None = None
    patch: Mapping[str, Any] | None = None
    """A merge patch for the existing cluster."""
    config: OperatorConfiguration | None = None
    operation: PostgresOperation | None = None
    now: bool = False
    exact: bool = False
    """Raise UnknownSettings instead of assuming a setting, because the caller runs a pod with the result."""
    new_namespace: bool = False
    """The namespace of ``manifest`` does not exist yet, so the API server would refuse a dry run."""


NOTHING_CHANGED = Scenario()


@dataclass(frozen=True)
class ClusterPreview:
    """A plan with its inputs and forecast.

    ``configuration`` is the source of ``config``. ``blind`` describes what could not be read. ``at_once`` is the
    forecast without maintenance windows, if it differs.
    """

    planned: PlannedPass = field(repr=False)
    config: OperatorConfiguration = field(repr=False)
    configuration: str
    forecast: Forecast
    blind: tuple[str, ...] = ()
    at_once: Forecast | None = None
    unread: tuple[str, ...] = ()
    """The part of ``blind`` that is about objects and settings, and not about running servers."""
    intent: tuple[str, ...] = ()
    """The edits of the manifest, in the words that the history will use."""
    ends_protection: bool = False
    """True if the edit turns ``spec.deletionProtection`` off."""

    @property
    def headline(self) -> str:
        """The effect on clients and data, in a few sentences."""
        return headline(self.forecast)

    @property
    def untried(self) -> list[str]:
        """A sentence for each part of the change that no server has tried."""
        context = self.planned.context
        return list(untried(self.planned.observed, context)) if context is not None else []


async def preview_cluster(
    session: Session, name: str, configuration: str, scenario: Scenario = NOTHING_CHANGED
) -> ClusterPreview:
    """Forecast the operator's steps for the current state, or after the ``scenario`` change.

    ``configuration`` is NAMESPACE/NAME, or empty to find the only one.

    Raises PgherdError when there is no such cluster, or several configurations and none is named, or the API server
    refuses the edited manifest. Raises UnknownSettings instead of planning an existing cluster with the defaults.
    """
    key = Key(session.namespace, name)
    resource = await _resource(session, name, scenario)
    outside = await _outside(session, configuration, resource, exact=scenario.exact)
    settings = outside.settings
    config = scenario.config or settings.config
    optional = [kind for kind in OPTIONAL_CHILDREN if await is_served(session.kube, kind)]
    caches = Caches(config.kubernetes.cluster_name_label, (POSTGRESQLS, *CHILDREN, *on_request(config), *optional))
    unread = await _fill(session, caches, key)
    now = datetime.now(UTC)
    async with http_session() as http:
        around, teams = SurroundingsOrPublished(outside), TeamsOrPublished(outside, http)
        has_secrets = SECRETS.kind not in unread
        named = NamedOrPublished(outside, caches, has_secrets=has_secrets)
        observer = Observer(caches, http, around, named, session.kube.learned, unread, teams)
        observed = await observer.observe(key, resource, config)
        has_source = await fill_source(outside, caches, observed, has_secrets=has_secrets)
        has_partner = await fill_partner(outside, caches, observed)
        if await fill_followers(outside, caches, observed, config) or has_source or has_partner:
            observed = await observer.observe(key, resource, config)
        if not scenario.now and _waits_for_others(resource):
            observed = replace(
                observed,
                rollout_wait_reason=details_of(read_status(resource)["conditions"], "Progressing").rollout_wait,
            )
        if (operation := scenario.operation) is not None:
            operations = {**observed.children.get(POSTGRES_OPERATIONS.kind, {}), operation.metadata.name: operation}
            observed = replace(observed, children={**observed.children, POSTGRES_OPERATIONS.kind: operations})
        if scenario.now and isinstance(observed.manifest, Postgresql):
            observed = replace(observed, manifest=with_open_window(observed.manifest, now + OPEN_FOR))
        if is_deleting(observed):
            planned = plan_tear_down(observed, config, now)
        else:
            databases = Databases(access=config.debug.enable_database_access is not False)
            trial = partial(Trials(is_operator=False).results, session.kube)
            planned = await plan_pass(observed, config, databases, now, trial)
    result = planned.observed
    lacking = (*outside.unknown, *_not_read(planned, unread))
    blind = (*lacking, *_not_reached(result))
    if planned.context is None:
        return ClusterPreview(planned, config, settings.source, _unsimulated(planned), blind, None, lacking)
    history = caches.get(CONFIG_MAPS, key.namespace, history_of(key.name))
    entries = load(history.data).entries if history is not None else ()
    durations = Durations(measured(entries), pauses(entries))
    ahead = forecast(result, config, now, durations)
    at_once = _at_once(ahead, partial(forecast, config=config, now=now, measured=durations), result, now)
    edits, ends_protection, for_branches = await _edits(session, resource, scenario)
    dropped = sum(warning.reason == DESTROYS_TENANT for warning in planned.advice) + sum(for_branches.values())
    ahead = replace(ahead, refusal=await _refusal(session, planned, ahead, scenario), dropped_tenants=dropped)
    ahead, intent = replace(ahead, for_branches=tuple(for_branches)), tuple(map(of_edit, edits))
    return ClusterPreview(planned, config, settings.source, ahead, blind, at_once, lacking, intent, ends_protection)


def _unsimulated(planned: PlannedPass) -> Forecast:
    """Return the steps of one pass, for a cluster that is being deleted or has an invalid manifest."""
    manifest = planned.observed.manifest
    steps = tuple(ForecastStep(1, "", step) for step in planned.plan.effects)
    if is_deleting(planned.observed):
        return Forecast(steps, members=Members.DELETED)
    refusal = "the manifest is invalid" if isinstance(manifest, ManifestError) else ""
    return Forecast(steps, members=Members.UNKNOWN, refusal=refusal)


async def _refusal(session: Session, planned: PlannedPass, ahead: Forecast, scenario: Scenario) -> str:
    """Return why the scenario's operation fails, or why the version that it sets is ignored; otherwise empty."""
    if scenario.operation is not None:
        return ahead.failures.get(scenario.operation.metadata.name, "")
    held = next((warning.fault for warning in planned.advice if warning.reason == "VersionHeld"), None)
    if held is None or planned.observed.resource is None:
        return ""
    stored = await session.kube.find(POSTGRESQLS.at(*planned.observed.key))
    versions = {str(fields(one.spec)["postgresql"]["version"]) for one in (planned.observed.resource, stored) if one}
    return str(held) if len(versions) > 1 else ""


async def _edits(
    session: Session, edited: PostgresqlResource, scenario: Scenario
) -> tuple[tuple[Edit, ...], bool, dict[str, bool]]:
    """Return the scenario's edits, True if they end the deletion protection, and their effects on branches."""
    if scenario.manifest is None and scenario.patch is None:
        return (), False, {}
    spec = fields(edited.spec)
    stored = await session.kube.find(POSTGRESQLS.at(*edited.key))
    if stored is None:
        return (creation_of(spec), *contents_of(spec)), False, dict(consequences({}, spec))
    before, ends_protection = fields(stored.spec), is_protected(stored) and not is_protected(edited)
    return edits_between(before, spec), ends_protection, dict(consequences(before, spec))


async def _resource(session: Session, name: str, scenario: Scenario) -> PostgresqlResource:
    """The resource as the API server would store it."""
    if scenario.manifest is not None and scenario.new_namespace:
        created = {"uid": str(uuid4()), "generation": 1, "creationTimestamp": format_time(datetime.now(UTC))}
        stored = without_nulls({**scenario.manifest, "metadata": {**scenario.manifest["metadata"], **created}})
        return decoding.decode(POSTGRESQLS.view, msgspec.json.encode(stored))
    if scenario.manifest is not None:
        answer = await send(session.kube, scenario.manifest, force_conflicts=True, dry_run=True)
        return decoding.decode(POSTGRESQLS.view, msgspec.json.encode(answer))
    await find(session, name)
    ref, patch = POSTGRESQLS.at(session.namespace, name), scenario.patch
    return await (session.kube.get(ref) if patch is None else session.kube.try_patch(ref, patch))


async def _outside(session: Session, configuration: str, resource: PostgresqlResource, *, exact: bool) -> Outside:
    """Read the settings. A cluster without pods may be planned with the defaults, because no client depends on it."""
    try:
        settings = await of_cluster(session, configuration, resource.controller_id, resource.metadata.name)
    except UnknownSettings as error:
        if exact or await session.kube.find(STATEFUL_SETS.at(session.namespace, resource.metadata.name)) is not None:
            raise
        session.unread.add(ASSUMED, error)
        return Outside(session, defaults("the operator's configuration may not be read"))
    if settings.obj is None and settings.publication is None and read_status(resource):
        fix = "if the cluster's operator has one, name it with --configuration"
        session.unread.add(ASSUMED, f"no configuration was found. To fix: {fix}")
    if exact and settings.revealed is not None and settings.revealed.warnings:
        raise UnknownSettings(f"cannot read {'; '.join(settings.revealed.warnings)}", code=403)
    return Outside(session, settings, dict.fromkeys(settings.warnings if settings.is_published else ()))


def _not_read(planned: PlannedPass, unread: Mapping[str, str]) -> Iterator[str]:
    observed = planned.observed
    for kind, why in unread.items():
        has_streams = isinstance(observed.manifest, Postgresql) and bool(observed.manifest.spec.streams)
        if kind != SECRETS.kind and (kind != EVENT_STREAMS.kind or has_streams):
            yield f"{kind}: {explained(why)}"
    yield from _secrets_not_known(planned)


def _not_reached(observed: Observed) -> Iterator[str]:
    if isinstance(observed.patroni, Unknown) and observed.instances:
        yield f"Patroni: {observed.patroni.reason}"
    if isinstance(observed.catalogs, Unknown) and observed.catalogs is not NOT_ASKED and observed.instances:
        yield f"roles and databases: {observed.catalogs.reason}"


def _at_once(
    ahead: Forecast, predict: Callable[[Observed], Forecast], observed: Observed, now: datetime
) -> Forecast | None:
    """The forecast if the user ran all pending changes now. None if that makes no difference."""
    waits = any(item.begins for item in ahead.steps)
    if not (waits or ahead.blocked) or not isinstance(observed.manifest, Postgresql):
        return None
    opened = with_open_window(observed.manifest, now + OPEN_FOR)
    at_once = predict(replace(observed, manifest=opened, rollout_wait_reason=""))
    return at_once if waits or len(at_once.steps) > len(ahead.steps) else None


def _waits_for_others(resource: PostgresqlResource) -> bool:
    """True if the status says so and the manifest is unchanged."""
    conditions = read_status(resource).get("conditions") or ()
    return not resource.is_changing and any(condition.get("reason") == Reason.OTHERS_FIRST for condition in conditions)


def _secrets_not_known(planned: PlannedPass) -> Iterator[str]:
    """Describe each role that the plan ignores because the user may not read its Secret."""
    observed, context = planned.observed, planned.context
    if context is None:
        if reason := observed.unread.get(SECRETS.kind):
            yield f"Secrets are not known: {reason}"
        return
    for secret in role_secrets(context):
        if secret.role in context.unusable_secrets and observed.unread_because(
            SECRETS.kind, secret.namespace, secret.name
        ):
            place = f"{secret.namespace}/{secret.name}"
            yield f"role {secret.role} is not known, because this user may not read Secret {place}"


async def _fill(session: Session, caches: Caches, key: Key) -> dict[str, str]:
    """Fill the caches; returns the kinds that may not be listed, and why.

    One list after the other would take half a second on a distant API server.
    """
    resources, unread = tuple(caches.child_resources), {}
    lists = (_children(session, resource, f"{caches.label}={key.name}") for resource in resources)
    for resource, answer in zip(resources, await asyncio.gather(*lists, return_exceptions=True), strict=True):
        if isinstance(answer, Forbidden | NotFound):
            unread[resource.kind] = str(answer)
        elif isinstance(answer, BaseException):
            raise answer
        else:
            caches.fill(resource, answer)
    return unread


async def _children(session: Session, resource: Resource[Any], labels: str) -> list[Any]:
    """List children. Secrets are listed in all namespaces if permitted, because roles may have them elsewhere."""
    if resource is SECRETS:
        try:
            return await session.kube.list(resource, Selection("", labels))
        except Forbidden:
            pass
    return await session.kube.list(
        resource, Selection(session.namespace, "" if resource is POSTGRES_OPERATIONS else labels)
    )
