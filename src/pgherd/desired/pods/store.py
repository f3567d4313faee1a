"""Variables and volumes by which a database pod reaches Patroni's store (spec instance 1.6)."""

from __future__ import annotations

import json
from collections.abc import Iterator

from pgherd.desired.context import Context
from pgherd.desired.manifest import Manifest
from pgherd.desired.pods.environment import Environment, secret_variable, variable
from pgherd.desired.pods.references import Reference
from pgherd.facts.store import VARIABLE, Store, StoreKind
from pgjobs.keys import CRITICAL_OPERATION

BOOTSTRAP_LABELS = "KUBERNETES_BOOTSTRAP_LABELS"
_CA, _CLIENT = "/etcd/ca", "/etcd/client"
FILE_VARIABLES = tuple(f"{family}_{name}" for family in ("ETCD", "ETCD3") for name in ("CACERT", "CERT", "KEY"))


def store_environment(ctx: Context) -> Environment:
    """Return the variables that select the store. With inherited keys, they are those of the Zalando operator."""
    store = ctx.store
    environment = _etcd_environment(store) if store.is_etcd else [variable("DCS_ENABLE_KUBERNETES_API", "true")]
    lacks_labels = store.has_inherited_keys or ctx.inherited.lacks_bootstrap_labels
    if ctx.config.kubernetes.enable_pod_disruption_budget and not lacks_labels:
        environment.append(variable(BOOTSTRAP_LABELS, f'{{"{CRITICAL_OPERATION}":"true"}}'))
    if store.kind is StoreKind.CONFIG_MAPS:
        environment.append(variable("KUBERNETES_USE_CONFIGMAPS", "true"))
    return environment


def _etcd_environment(store: Store) -> Environment:
    family = "ETCD3" if store.api_version == 3 else "ETCD"
    if family == "ETCD" and len(store.hosts) == 1:
        values = {"HOST": store.hosts[0]}
    else:
        # The value is read as YAML, where the brackets of an IPv6 address need quotes.
        has_brackets = any("[" in host for host in store.hosts)
        values = {"HOSTS": json.dumps(store.hosts) if has_brackets else ",".join(store.hosts)}
    if store.ca_secret or store.client_certificate_secret:
        values["PROTOCOL"] = "https"
    if store.ca_secret:
        values["CACERT"] = f"{_CA}/ca.crt"
    if store.client_certificate_secret:
        values |= {"CERT": f"{_CLIENT}/tls.crt", "KEY": f"{_CLIENT}/tls.key"}
    environment = [variable(f"{family}_{name}", value) for name, value in values.items()]
    if secret := store.credentials_secret:
        environment += [secret_variable(f"{family}_{key.upper()}", secret, key) for key in ("username", "password")]
    return [*environment, variable(VARIABLE, store.record)] if store.needs_record else environment


def store_volumes(store: Store) -> Iterator[tuple[Manifest, Manifest]]:
    """Yield each volume with its mount. Only the needed keys are mounted, because a CA's Secret may hold its key."""
    for name, path, secret, keys in (
        ("etcd-ca", _CA, store.ca_secret, ("ca.crt",)),
        ("etcd-client", _CLIENT, store.client_certificate_secret, ("tls.crt", "tls.key")),
    ):
        if secret:
            source = {"secretName": secret, "items": [{"key": key, "path": key} for key in keys]}
            yield {"name": name, "secret": source}, {"name": name, "mountPath": path}


def store_references(store: Store) -> Iterator[Reference]:
    """Yield the Secrets without which no pod starts."""
    for option, secret, keys in (
        ("etcd_ca_secret", store.ca_secret, ("ca.crt",)),
        ("etcd_client_certificate_secret", store.client_certificate_secret, ("tls.crt", "tls.key")),
        ("etcd_credentials_secret", store.credentials_secret, ("username", "password")),
    ):
        if secret:
            yield Reference(f"configuration.{option}", "Secret", secret, keys)
