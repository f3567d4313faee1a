"""Reads the settings that the operator publishes in a namespace (:mod:`pgherd.planning.published_settings`)."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

import msgspec
from pydantic import ValidationError

from pgherd.api.configuration.operator_configuration import OperatorConfiguration, Origin
from pgherd.api.configuration.options import all_options
from pgherd.client.session import LightSession
from pgherd.errors import Forbidden, NotFound
from pgherd.facts.objects.postgresql import PostgresqlResource, read_status
from pgherd.history.pages import history_of
from pgherd.kube.reader import Selection
from pgherd.kube.resources import CONFIG_MAPS, CRON_JOBS, PODS, POSTGRESQLS, STATEFUL_SETS, Ref
from pgherd.planning.published_settings import (
    WITHHELD,
    PublishedObjects,
    PublishedSettings,
    decoded,
    has_marker,
    revealed,
)

OTHERS_TRIED = 5
"""An operator publishes for all its clusters or for none, so a few are enough."""


@dataclass(frozen=True)
class Publication:
    """The settings of ``cluster``, as stored in the ConfigMap ``ref``. ``is_own``: it was asked for by name."""

    ref: Ref[Any]
    cluster: PostgresqlResource = field(repr=False)
    settings: PublishedSettings
    is_own: bool


@dataclass(frozen=True)
class Revealed:
    """Published settings with their withheld values. ``warnings`` describes each value that is still unknown."""

    config: OperatorConfiguration
    objects: PublishedObjects | None = field(repr=False)
    warnings: tuple[str, ...]


async def find_publication(session: LightSession, controller_id: str, name: str) -> Publication | None:
    """The publication for this cluster, or else for another one of its operator in the session's namespace.

    Returns None if there is none. Raises Forbidden if the user may not read the namespace's clusters or ConfigMaps.
    """
    incomplete = None
    async for cluster in _candidates(session, controller_id, name):
        found = await _of(session, cluster, is_own=cluster.metadata.name == name)
        if found is not None and found.settings.objects is not None:
            return found
        incomplete = incomplete or found
    return incomplete


async def _candidates(session: LightSession, controller_id: str, name: str) -> AsyncIterator[PostgresqlResource]:
    if name:
        own = await session.kube.find(POSTGRESQLS.at(session.namespace, name))
        if own is not None and own.controller_id == controller_id:
            yield own
    with suppress(NotFound):
        clusters = await session.kube.list(POSTGRESQLS, Selection(session.namespace))
        others = [one for one in clusters if one.controller_id == controller_id and one.metadata.name != name]
        for cluster in [one for one in others if read_status(one) and not one.metadata.deleting][:OTHERS_TRIED]:
            yield cluster


async def _of(session: LightSession, cluster: PostgresqlResource, *, is_own: bool) -> Publication | None:
    ref = CONFIG_MAPS.at(session.namespace, history_of(cluster.metadata.name))
    stored = await session.kube.find(ref)
    owner = stored.metadata.owner(POSTGRESQLS.kind) if stored is not None else None
    if stored is None or owner is None or owner.uid != cluster.metadata.uid:
        return None
    settings = decoded(stored.data)
    return None if settings is None else Publication(ref, cluster, settings, is_own)


async def reveal(session: LightSession, publication: Publication) -> Revealed | None:
    """Take the withheld values from the cluster's pods. None if the options are not valid."""
    settings, warnings = publication.settings, []
    objects = settings.objects
    values = {"options": settings.options, "variables": objects.pod_environment if objects else None}
    why = f"and the pods of {publication.cluster.metadata.name} do not have the current value"
    if has_marker(values):
        try:
            values = revealed(values, publication.cluster.metadata.uid, await _texts_in_pods(session, publication))
        except Forbidden as refusal:
            why = f"and the pods that have it may not be read ({refusal})"
    options, variables = values["options"] or {}, values["variables"]
    hidden = [f"the option {path}" for path, value in options.items() if has_marker(value)]
    hidden += [
        f"the variable {name}"
        for name, value in (variables or {}).items()
        if has_marker(value) or (value == WITHHELD and not publication.is_own)
    ]
    if hidden:
        fix = "ask an administrator to run this command"
        warnings.append(f"{', '.join(hidden)}: the operator publishes no secrets, {why}. To fix: {fix}")
    if newer := [path for path in options if path not in all_options()]:
        warnings.append(f"the operator has options that this program lacks: {', '.join(newer)}. To fix: update pgherd")
    config = _configuration(options, settings)
    objects = objects and msgspec.structs.replace(objects, pod_environment=variables)
    return None if config is None else Revealed(config, objects, tuple(warnings))


def _configuration(options: Mapping[str, Any], settings: PublishedSettings) -> OperatorConfiguration | None:
    nested: dict[str, Any] = {}
    origins = {}
    for path, option in all_options().items():
        if path in options:
            (nested.setdefault(option.section, {}) if option.section else nested)[option.key] = options[path]
            origins[path] = settings.origins.get(path, Origin.GIVEN)
    try:
        return OperatorConfiguration.model_validate(nested).with_origins(origins, settings.source)
    except ValidationError:
        return None


async def _texts_in_pods(session: LightSession, publication: Publication) -> set[str]:
    """All texts in the pod templates. The pod that checks a change has new values before the StatefulSet does."""
    label = publication.settings.options.get("kubernetes.cluster_name_label")
    label = label or all_options()["kubernetes.cluster_name_label"].defaults.default
    selection = Selection(session.namespace, f"{label}={publication.cluster.metadata.name}")
    texts: set[str] = set()
    for resource in (STATEFUL_SETS, CRON_JOBS, PODS):
        for workload in await session.kube.list(resource.whole(), selection):
            texts.update(_texts(workload["spec"]))
    return texts | {text.replace("$$", "$") for text in texts}


def _texts(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    for part in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        yield from _texts(part)
