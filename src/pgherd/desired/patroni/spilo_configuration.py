"""``SPILO_CONFIGURATION``: what a pod needs to know before there is a cluster (spec objects 3.1 to 3.3).

Invariant: the text below ``postgresql`` and ``bootstrap.initdb`` decides whether pods are recreated; all that can be
changed in a running cluster is below ``bootstrap.dcs`` and is compared nowhere: later it travels through Patroni's
REST API (:mod:`pgherd.desired.patroni.dynamic_configuration`).
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from pgherd.desired.context import Context
from pgherd.desired.manifest import present
from pgherd.desired.patroni.tuned_parameters import tuned_values
from pgjobs.access_rules import Replacement, digest
from pgjobs.member_settings import ACCESS_RULES, KEPT_DEFAULTS, RETENTION, SECTION

#: Parameters that PostgreSQL reads from the local configuration of a member. Every other one is Patroni's.
LOCAL_PARAMETERS = frozenset(
    {
        "archive_command",
        "bg_mon.history_buckets",
        "bg_mon.listen_address",
        "extwlist.custom_path",
        "extwlist.extensions",
        "log_destination",
        "log_directory",
        "log_file_mode",
        "log_filename",
        "log_rotation_age",
        "log_truncate_on_rotation",
        "logging_collector",
        "pg_stat_statements.track_utility",
        "shared_buffers",
        "shared_preload_libraries",
        "ssl",
        "ssl_ca_file",
        "ssl_cert_file",
        "ssl_crl_file",
        "ssl_key_file",
    }
)

#: initdb options that are a bare flag when their value is ``"true"``.
_INITDB_FLAGS = frozenset({"data-checksums", "debug", "no-locale", "noclean", "nosync", "sync-only"})

INITDB_DEFAULTS = {"auth-host": "scram-sha-256", "auth-local": "trust"}

_AFTER_BOOTSTRAP = frozenset({"default_transaction_read_only"})
"""Applied only after bootstrap, because Patroni creates the initial roles in ordinary transactions."""

# The Zalando operator writes these five as escapes. Only byte equality with what it wrote needs that (spec objects
# Q10).
_ESCAPES = str.maketrans({"<": "\\u003c", ">": "\\u003e", "&": "\\u0026", "\u2028": "\\u2028", "\u2029": "\\u2029"})


def spilo_configuration(ctx: Context) -> str:
    """Return the JSON text."""
    users = {"users": ctx.inherited.bootstrap_users} if ctx.inherited.bootstrap_users else {}
    return compact_json(
        {
            "postgresql": _local_configuration(ctx),
            "bootstrap": {"initdb": _initdb(ctx), **users, "dcs": bootstrap_dcs(ctx)},
            **present({"namespace": key_prefix(ctx)}),
        }
    )


def compact_json(value: Any) -> str:
    """Return JSON as the Zalando operator writes it: no blanks, UTF-8, ``<``, ``>`` and ``&`` as escapes."""
    return json.dumps(value, ensure_ascii=False, separators=(",", ":")).translate(_ESCAPES)


def local_parameters(ctx: Context) -> dict[str, str]:
    return {name: value for name, value in _parameters(ctx).items() if name in LOCAL_PARAMETERS}


def bootstrap_parameters(ctx: Context) -> dict[str, str]:
    """Parameters that belong to Patroni's dynamic configuration."""
    return {name: value for name, value in _parameters(ctx).items() if name not in LOCAL_PARAMETERS}


def failsafe_mode(ctx: Context) -> bool:
    """Return Patroni's ``failsafe_mode``: the manifest decides, then the configuration."""
    patroni = ctx.postgresql.spec.patroni
    if patroni is not None and patroni.failsafe_mode is not None:
        return bool(patroni.failsafe_mode)
    return ctx.config.patroni.enable_patroni_failsafe_mode


def key_prefix(ctx: Context) -> str:
    """Return Patroni's ``namespace`` in etcd; empty if the image chooses it.

    Kubernetes fills in the namespace, so a StatefulSet that is restored into another one gets keys of its own.
    """
    store = ctx.store
    return f"{store.prefix}/$(POD_NAMESPACE)/{store.identity}" if store.identity else ""


def bootstrap_dcs(ctx: Context) -> dict[str, Any]:
    """Return what a new cluster starts its dynamic configuration with, in the Zalando operator's order of keys."""
    patroni = ctx.postgresql.spec.patroni
    dcs: dict[str, Any] = {}
    if patroni is not None:
        dcs |= {
            key: value
            for key in ("ttl", "loop_wait", "retry_timeout")
            if (value := getattr(patroni, key))  # 0 is "not set"
        }
        if (patroni.maximum_lag_on_failover or 0) > 0:
            dcs["maximum_lag_on_failover"] = patroni.maximum_lag_on_failover
        modes = ("synchronous_mode", "synchronous_mode_strict")
        # True for "quorum", too: the image may have a Patroni 3, which reads that word as false.
        dcs |= {key: True for key in modes if getattr(patroni, key)}
        if (patroni.synchronous_node_count or 0) >= 1:
            dcs["synchronous_node_count"] = patroni.synchronous_node_count
    parameters = {name: value for name, value in bootstrap_parameters(ctx).items() if name not in _AFTER_BOOTSTRAP}
    parameters |= tuned_values(ctx)
    dcs |= present({"postgresql": present({"parameters": parameters, SECTION: _member_settings(ctx)})})
    if patroni is not None:
        dcs |= present({"slots": sorted_slots(patroni.slots or {})})
    return {**dcs, "failsafe_mode": failsafe_mode(ctx)}


def _member_settings(ctx: Context) -> dict[str, Any]:
    # The first backup can precede the operator's first patch. Without this setting, it would look like one of 0.4.0.
    settings: dict[str, Any] = {KEPT_DEFAULTS: []} if ctx.inherited.defaults == () else {}
    if ctx.template_retention is not None:
        settings[RETENTION] = ctx.retention
    if ctx.template_rules is None:
        return settings
    return {**settings, ACCESS_RULES: Replacement(ctx.access_rules, [digest(ctx.template_rules)]).setting}


def sorted_slots(slots: Mapping[str, Mapping[str, str]]) -> dict[str, dict[str, str]]:
    return {name: dict(sorted(slots[name].items())) for name in sorted(slots)}


def _local_configuration(ctx: Context) -> dict[str, Any]:
    version = ctx.pod_version or ctx.postgresql.spec.postgresql.version
    by_path = not ctx.config.enable_pgversion_env_var
    return present(
        {
            "bin_dir": f"/usr/lib/postgresql/{version}/bin" if by_path else None,
            "parameters": local_parameters(ctx),
            "pg_hba": ctx.access_rules if ctx.template_rules is None else list(ctx.template_rules),
        }
    )


def _parameters(ctx: Context) -> dict[str, str]:
    return dict(sorted((ctx.postgresql.spec.postgresql.parameters or {}).items()))


def _initdb(ctx: Context) -> list[dict[str, str] | str]:
    patroni = ctx.postgresql.spec.patroni
    initdb = dict(sorted((patroni.initdb or {}).items())) if patroni is not None else {}
    defaults = INITDB_DEFAULTS | present({"auth-host": ctx.inherited.auth_host})
    options: list[dict[str, str] | str] = [{name: initdb.pop(name, default)} for name, default in defaults.items()]
    options += [name if name in _INITDB_FLAGS and value == "true" else {name: value} for name, value in initdb.items()]
    return options
