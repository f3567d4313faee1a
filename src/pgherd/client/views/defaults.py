"""The defaults of one live cluster, which may keep earlier ones. For ``explain``, the advice and the console."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql, parse_postgresql
from pgherd.api.manifest.server import Patroni
from pgherd.api.reference.fields import option_defaults
from pgherd.client.manifests.offline import offline_context, written_context
from pgherd.client.objects import Object, at_path, controller_id
from pgherd.client.session import LightSession
from pgherd.client.settings import of_cluster
from pgherd.desired.context import Context
from pgherd.desired.defaults import with_defaults
from pgherd.desired.inheritance import with_inheritance
from pgherd.desired.patroni.spilo_configuration import failsafe_mode
from pgherd.desired.poolers.settings import pool_mode, refuses_startup_options
from pgherd.desired.server_certificate import makes_certificate
from pgherd.desired.store_situation import store_choice
from pgherd.errors import Forbidden, ManifestError
from pgherd.facts.key import Key
from pgherd.facts.objects.view import View
from pgherd.facts.observed import Observed
from pgherd.facts.patroni_state import StateKey
from pgherd.fields.paths import shown
from pgherd.kube.resources import CONFIG_MAPS, SERVICES, STATEFUL_SETS, Ref
from pgherd.observe.patroni_state import object_name, read_patroni_state
from pgherd.plan.takeover import was_taken_over

_MODE = "spec.patroni.synchronous_mode"
_FIELDS: Mapping[str, Callable[[Context], object]] = {
    _MODE: lambda ctx: (ctx.postgresql.spec.patroni or Patroni()).synchronous_mode or False,
    "spec.patroni.failsafe_mode": failsafe_mode,
    "spec.synchronousTimeoutSeconds": lambda ctx: ctx.postgresql.spec.synchronous_timeout_seconds,
    "spec.enableServerCertificate": lambda ctx: makes_certificate(ctx.postgresql, ctx.config),
    "spec.connectionPooler.mode": pool_mode,
    "spec.connectionPooler.startupOptions": lambda ctx: "refuse" if refuses_startup_options(ctx) else "warn",
}
"""The fields with an earlier default, and their effective values."""


@dataclass(frozen=True)
class Defaults:
    """``values`` maps options and fields to their value and its origin. ``kept`` are those with an earlier default."""

    values: Mapping[str, tuple[str, str]]
    kept: frozenset[str]
    source: str


async def read_defaults(session: LightSession, resource: Object) -> Defaults:
    """Return the defaults of a cluster. Raises PgherdError if the operator's configuration cannot be read."""
    settings = await of_cluster(session, "", controller_id(resource), resource["metadata"]["name"])
    try:
        manifest = parse_postgresql(resource)
        ctx = with_cluster_defaults(await read_origin(session, manifest), written_context(manifest, settings.config))
        kept = _kept(ctx, settings.config)
    except ManifestError:  # no value of an invalid manifest applies
        return Defaults(option_defaults(settings.config), frozenset(), settings.source)
    # The default of this field depends on the rest of the manifest.
    mode = _FIELDS[_MODE](ctx) if at_path(resource, _MODE) is None else True
    resolved = {_MODE: (_text(mode), "default")}
    return Defaults({**option_defaults(settings.config), **resolved, **kept}, frozenset(kept), settings.source)


def _kept(ctx: Context, config: OperatorConfiguration) -> dict[str, tuple[str, str]]:
    new = offline_context(ctx.postgresql, config)
    origin = f"kept from {'the Zalando operator' if ctx.taken_over else 'pgherd 0.4.0 or earlier'}"
    values = {path: value_in(ctx) for path, value_in in _FIELDS.items() if value_in(ctx) != value_in(new)}
    return {path: (_text(value), origin) for path, value in {**ctx.kept_options, **values}.items()}


def _text(value: object) -> str:
    return "none" if value is None else value if isinstance(value, str) else shown(value)


def with_cluster_defaults(observed: Observed, written: Context) -> Context:
    """Return the context with what the cluster keeps, its store and its defaults."""
    ctx = with_inheritance(observed, replace(written, taken_over=was_taken_over(observed)))
    if observed.store is not None:
        ctx = replace(ctx, store_choice=store_choice(observed, ctx))
    return with_defaults(ctx)


async def read_origin(session: LightSession, manifest: Postgresql) -> Observed:
    """Read the objects that show the pods' version, their store and which operator created them.

    Missing objects are omitted. Forbidden ones are reported.
    """
    key = Key(manifest.metadata.namespace or "default", manifest.metadata.name)
    children: dict[str, dict[str, View]] = {}
    state = CONFIG_MAPS.at(key.namespace, object_name(key.name, StateKey.CONFIG))
    refs: tuple[Ref[Any], ...] = (STATEFUL_SETS.at(*key), SERVICES.at(*key), state)
    for ref in refs:
        try:
            if (child := await session.kube.find(ref)) is not None:
                children[ref.resource.kind] = {ref.name: child}
        except Forbidden as refusal:
            session.unread.add(str(ref), refusal)
    return Observed(key, None, manifest, children, patroni_state=read_patroni_state(key.name, children))
