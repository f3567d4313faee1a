"""Gives a cluster the safe defaults, or the earlier ones that it keeps (:mod:`pgherd.facts.records.inheritance`).

Invariant: a field of the manifest, or an option that the user wrote, takes precedence over both.
"""

from __future__ import annotations

from dataclasses import replace

from pgherd.api.configuration.operator_configuration import OperatorConfiguration, Origin
from pgherd.api.manifest.constants import SYNCHRONOUS_TIMEOUT_SECONDS
from pgherd.api.manifest.server import Patroni
from pgherd.desired.context import Context
from pgherd.facts.records.inheritance import EarlierDefault


def with_defaults(ctx: Context) -> Context:
    """Return the context in which absent fields and options have this cluster's defaults."""
    earlier: dict[str, str | bool] = {}
    if ctx.inherited.keeps(EarlierDefault.NO_CERTIFICATE):
        earlier["enable_server_certificates"] = False
    if ctx.inherited.keeps(EarlierDefault.ASYNCHRONOUS):
        # An outage of etcd would stop the writes of all clusters, so failsafe mode has always been on there.
        earlier["patroni.enable_patroni_failsafe_mode"] = ctx.store.is_etcd
    else:
        ctx = _synchronous(ctx)
    unwritten = {path: value for path, value in earlier.items() if not _is_written(ctx.config, path)}
    return replace(ctx, config=ctx.config.with_values(unwritten))


def _is_written(config: OperatorConfiguration, path: str) -> bool:
    return config.origins.get(path) in (Origin.GIVEN, Origin.OVERRIDDEN)


def _synchronous(ctx: Context) -> Context:
    spec = ctx.postgresql.spec
    patroni = spec.patroni or Patroni()
    # Patroni would replace this parameter, which may name a standby outside the cluster.
    names_standbys = "synchronous_standby_names" in map(str.lower, spec.postgresql.parameters or {})
    if patroni.synchronous_mode is None and not names_standbys:
        patroni = patroni.model_copy(update={"synchronous_mode": True})
    if not patroni.synchronous_mode:
        return ctx
    timeout = spec.synchronous_timeout_seconds or SYNCHRONOUS_TIMEOUT_SECONDS
    spec = spec.model_copy(update={"patroni": patroni, "synchronous_timeout_seconds": timeout})
    return replace(ctx, postgresql=ctx.postgresql.model_copy(update={"spec": spec}))
