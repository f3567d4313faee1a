"""Where the members of a cluster keep Patroni's state.

Invariant: the store of a cluster is read from what its pods were given, never from the operator's options, which may
have changed since. With etcd, that is the variable :data:`VARIABLE`. The primary Service has the same text in
:data:`~pgjobs.keys.RECORDED_STORE`, for the time in which a stopped cluster has no StatefulSet.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum

import msgspec

VARIABLE = "PGHERD_STORE"
ETCD3_ADDRESSES = ("ETCD3_HOST", "ETCD3_URL", "ETCD3_PROXY", "ETCD3_SRV", "ETCD3_DISCOVERY_")
"""Beginnings of the variables that select API version 3."""


class StoreKind(StrEnum):
    CONFIG_MAPS = "ConfigMaps"
    ENDPOINTS = "Endpoints"
    ETCD = "etcd"


class Store(msgspec.Struct, frozen=True, gc=False, rename="camel", omit_defaults=True):
    """A store and the way to reach it. All fields but ``kind`` apply only to etcd.

    The keys are below ``prefix``/NAMESPACE/``identity``/NAME. Without ``identity``, they are where the Zalando operator
    has them: below /service/NAME, unless the pods' variables choose another place.
    """

    kind: StoreKind
    hosts: tuple[str, ...] = ()
    api_version: int = 2
    prefix: str = ""
    identity: str = ""
    ca_secret: str = ""
    client_certificate_secret: str = ""
    credentials_secret: str = ""

    @property
    def is_etcd(self) -> bool:
        return self.kind is StoreKind.ETCD

    @property
    def has_inherited_keys(self) -> bool:
        """True if the keys in etcd are found by the cluster's name alone, and may thus be older than the cluster."""
        return self.is_etcd and not self.identity

    @property
    def objects(self) -> str:
        """The kind of the objects that show Patroni's state: the store itself, or the copies of etcd's keys."""
        return "Endpoints" if self.kind is StoreKind.ENDPOINTS else "ConfigMap"

    @property
    def record(self) -> str:
        return msgspec.json.encode(self).decode()

    @property
    def needs_record(self) -> bool:
        """False if the Zalando operator's variables say everything. Its pods then need no restart."""
        return self.is_etcd and self != Store(StoreKind.ETCD, self.hosts[:1])

    def __str__(self) -> str:
        if not self.is_etcd:
            return f"Kubernetes {self.kind}"
        return f"etcd at {', '.join(self.hosts)} (API version {self.api_version})"


IN_CONFIG_MAPS, IN_ENDPOINTS = Store(StoreKind.CONFIG_MAPS), Store(StoreKind.ENDPOINTS)


def recorded_store(text: str) -> Store | None:
    """Decode :attr:`Store.record`. Return None for any other text."""
    try:
        return msgspec.json.decode(text, type=Store) if text else None
    except msgspec.DecodeError:
        return None


def store_in(variables: Mapping[str, str]) -> Store | None:
    """Return the store that the variables of a database container select; None for another container."""
    if variables.get("DCS_ENABLE_KUBERNETES_API"):
        return IN_CONFIG_MAPS if variables.get("KUBERNETES_USE_CONFIGMAPS") else IN_ENDPOINTS
    if (store := recorded_store(variables.get(VARIABLE, ""))) is not None:
        return store
    return Store(StoreKind.ETCD, (host,)) if (host := variables.get("ETCD_HOST")) else None
