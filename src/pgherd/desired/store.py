"""Chooses the store of a cluster from the operator's options and the store that the cluster has.

Invariant: the members of a cluster never use two stores at once, because each store would elect a primary. A cluster
moves to or from etcd only while member 0 is its only member and has every row. Otherwise it keeps its store, and all
other changes go on. :mod:`pgherd.plan.members.discovery` guards the choice between ConfigMaps and Endpoints.

An adopted cluster keeps its store until the user allows a move. The Zalando operator's releases have different
defaults, so an option can change without anyone's intent.

A new cluster, and one that moves, gets keys that no cluster has had before. So it never finds the state of a deleted
cluster, or its own from an earlier stay in the same etcd.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from hashlib import blake2b

from msgspec.structs import replace

from pgherd.api.configuration.etcd import etcd_hosts
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.errors import Fault
from pgherd.facts.records.inheritance import Kept
from pgherd.facts.store import ETCD3_ADDRESSES, IN_CONFIG_MAPS, IN_ENDPOINTS, Store, StoreKind

SEVERAL_MEMBERS = "it has several members"
ADOPTED = "an adopted cluster moves only at your request"
_HOW_TO_MOVE = "to move it, scale it to one member or hibernate it; or revert the option"
_HOW_TO_ALLOW = f"to move it, {Kept.STORE.how_to_give_up}, and scale it to one member; or revert the option"
_HOW_TO_RENAME = "if this is the same etcd, list one of the old hosts too, and remove it in a second change"


@dataclass(frozen=True)
class StoreChoice:
    """The store for the pod template.

    ``refusal`` says why it is not the configured one. ``moving`` is true from the decision to move until member 0 leads
    in the new store. With ``pods_write_endpoints``, the primary Service has no selector.
    """

    store: Store
    refusal: Fault | None = None
    moving: bool = False
    pods_write_endpoints: bool = False


@dataclass(frozen=True)
class Situation:
    """The state of an existing cluster.

    ``obstacle`` says why it cannot move now; empty if it can. ``guards_address`` is true if its pods refuse to start on
    another etcd than that of the primary. ``revision`` differs for each move. With ``is_pinned``, the obstacle also
    counts between ConfigMaps and Endpoints.
    """

    store: Store
    obstacle: str = ""
    guards_address: bool = False
    revision: str = ""
    is_pinned: bool = False


def configured_store(config: OperatorConfiguration, uid: str, variables: Iterable[str] = ()) -> Store:
    """Return the store of a new cluster. ``variables`` are the names of those that users give its pods."""
    if not (hosts := etcd_hosts(config)):
        return IN_ENDPOINTS if config.kubernetes_use_configmaps is False else IN_CONFIG_MAPS
    # Such variables complete or replace ETCD_HOST. Beside ETCD3_HOSTS, they would be ignored.
    is_set_by_hand = any(name.startswith(("ETCD_", *ETCD3_ADDRESSES)) for name in variables)
    return Store(
        StoreKind.ETCD,
        hosts,
        api_version=config.etcd_api_version or (2 if is_set_by_hand else 3),
        prefix=config.etcd_key_prefix.rstrip("/"),
        identity=uid or "uid",
        ca_secret=config.etcd_ca_secret,
        client_certificate_secret=config.etcd_client_certificate_secret,
        credentials_secret=config.etcd_credentials_secret,
    )


def choose_store(config: OperatorConfiguration, configured: Store, situation: Situation) -> StoreChoice:
    """Return the store of an existing cluster. ``configured`` is the one that it would get as a new cluster."""
    present = situation.store
    if not present.is_etcd and not configured.is_etcd:
        if present != configured and situation.is_pinned and situation.obstacle:
            return _refused("kubernetes_use_configmaps", configured, situation)
        return StoreChoice(configured, moving=present != configured and not situation.obstacle)
    if present.is_etcd and configured.is_etcd:
        configured = replace(configured, api_version=config.etcd_api_version or present.api_version)
    staying = replace(configured, prefix=present.prefix, identity=present.identity)
    is_same_api = present.kind is configured.kind and present.api_version == configured.api_version
    if is_same_api and not set(present.hosts).isdisjoint(configured.hosts):
        return StoreChoice(staying)
    if not situation.obstacle:
        return StoreChoice(_with_new_keys(configured, situation.revision), moving=True)
    if is_same_api and situation.guards_address:
        return StoreChoice(staying)
    option = "etcd_api_version" if present.kind is configured.kind and not is_same_api else "etcd_host"
    return _refused(option, configured, situation, _HOW_TO_RENAME if is_same_api else "")


def _refused(option: str, configured: Store, situation: Situation, alternative: str = "") -> StoreChoice:
    present, obstacle = situation.store, situation.obstacle
    problem = f"is not applied: this cluster stays in {present} and does not move to {configured}, because {obstacle}"
    how = _HOW_TO_ALLOW if obstacle == ADOPTED else _HOW_TO_MOVE
    return StoreChoice(present, Fault(f"configuration.{option}", problem, "; ".join(filter(None, (alternative, how)))))


def _with_new_keys(store: Store, revision: str) -> Store:
    if not store.is_etcd:
        return store
    return replace(store, identity=f"{store.identity}-{blake2b(revision.encode(), digest_size=4).hexdigest()}")
