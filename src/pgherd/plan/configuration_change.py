"""Predicts how a new operator configuration affects one cluster, by comparing its child objects before and after.

Invariant: no live state is read, so the result covers this change alone. ``pgherd plan NAME`` shows other pending work,
such as blocked steps and manual edits.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any

from pgherd.desired.children import desired_children
from pgherd.desired.context import Context
from pgherd.desired.databases.secrets import role_secrets
from pgherd.desired.manifest import Manifest
from pgherd.desired.patroni.spilo_configuration import bootstrap_dcs
from pgherd.desired.replicas import replica_count
from pgherd.desired.store import SEVERAL_MEMBERS, Situation, choose_store
from pgherd.errors import Fault, ManifestError
from pgherd.facts.store import Store
from pgherd.fields.paths import path_of
from pgherd.plan.comparison.amounts import with_amounts_of
from pgherd.plan.comparison.template import images, template_digest
from pgherd.plan.members.discovery import moves

RENAMED = (
    "Credential Secrets get new names and keep their passwords. The Secrets with the old names stay, and pgherd "
    "copies each new password to them. Delete them when no application reads them"
)
ALL_HOSTS = (
    "All hosts of etcd change. If they belong to another etcd, the rolling update stops at the first replica, which "
    "then neither streams nor can take over. To move to another etcd, scale the cluster to one member first"
)


class Disruption(StrEnum):
    """Effect on clients, from least to most disruptive. If several apply, the worst is reported."""

    NOTHING = "nothing"
    OBJECTS = "objects are written, no pod is touched"
    LATER = "new pods get another image, none is ended (enable_lazy_spilo_upgrade)"
    RELOAD = "reload"
    RELOAD_OR_RESTART = "reload, or restart where a parameter needs one"
    POOLER = "rolling update of the pooler"
    RESIZE = "resize in place, or rolling update"
    ROLLING_UPDATE = "rolling update"
    REFUSED = "refused"

    @property
    def rank(self) -> int:
        return list(Disruption).index(self)


@dataclass(frozen=True)
class Consequence:
    """Effect of a configuration change on one cluster.

    ``changes`` lists paths without values (``StatefulSet/a: spec.template.spec.containers.postgres.image``). ``faults``
    explains why the new configuration cannot be used for this cluster. ``notes`` has further advice.
    """

    undergoes: Disruption
    changes: tuple[str, ...] = ()
    faults: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()


def consequence(before: Context, after: Context) -> Consequence:
    """Compare two contexts of one manifest. A cluster that could not be built before counts as new."""
    if after.store_choice is None:
        obstacle = SEVERAL_MEMBERS if max(replica_count(before), replica_count(after)) > 1 else ""
        choice = choose_store(after.config, after.configured_store, Situation(before.store, obstacle))
        after = replace(after, store_choice=choice)
    found = _consequence(before, after)
    refusal = after.store_choice.refusal if after.store_choice is not None else None
    if _changes_all_hosts(before.store, after.store):
        found = replace(found, notes=(*found.notes, ALL_HOSTS))
    if refusal is None or (before.store_choice is not None and before.store_choice.refusal == refusal):
        return found
    return replace(found, undergoes=Disruption.REFUSED, faults=(*found.faults, str(refusal)))


def _changes_all_hosts(before: Store, after: Store) -> bool:
    """True if the cluster expects its keys at other addresses. One that moves gets new keys."""
    keeps_keys = before.is_etcd and after.is_etcd and before.identity == after.identity
    return keeps_keys and set(before.hosts).isdisjoint(after.hosts)


def _consequence(before: Context, after: Context) -> Consequence:
    try:
        new = _children(after)
    except ManifestError as error:
        return Consequence(Disruption.REFUSED, faults=tuple(str(fault) for fault in error.faults))
    try:
        old = _children(before)
    except ManifestError:
        old = {}
    if faults := _moves(old, new):
        return Consequence(Disruption.REFUSED, faults=tuple(map(str, faults)))
    disruptions = [*_dynamic(before, after)]
    renamed = _renamed_secrets(before, after)
    changes = [f"Secret/{name}: replaces {previous}, which stays" for previous, name in renamed.items()]
    for identity in [*old, *(added for added in new if added not in old)]:
        old_child, new_child = old.get(identity), new.get(identity)
        if old_child == new_child:
            continue
        disruptions.append(_effect(old_child, new_child, lazy=bool(after.config.enable_lazy_spilo_upgrade)))
        if identity.removeprefix("Secret/") in (*renamed, *renamed.values()):
            continue
        if old_child is None or new_child is None:
            changes.append(f"{identity}: {'new' if old_child is None else 'removed'}")
        else:
            changes += [f"{identity}: {path}" for path in _paths(old_child, new_child, ())]
    worst = max(disruptions, key=lambda disruption: disruption.rank, default=Disruption.NOTHING)
    return Consequence(worst, tuple(changes), notes=(RENAMED,) if renamed else ())


def _renamed_secrets(before: Context, after: Context) -> dict[str, str]:
    """Map the old name of each renamed role Secret to its new name."""
    previous = {secret.role: secret.name for secret in role_secrets(before)}
    return {
        previous[secret.role]: secret.name
        for secret in role_secrets(after)
        if previous.get(secret.role, secret.name) != secret.name
    }


def _children(ctx: Context) -> dict[str, Manifest]:
    return {f"{child['kind']}/{child['metadata']['name']}": child for child in desired_children(ctx)}


def _moves(old: Mapping[str, Manifest], new: Mapping[str, Manifest]) -> list[Fault]:
    return [
        fault
        for identity, desired in new.items()
        if desired["kind"] == "StatefulSet" and identity in old
        for fault in moves(old[identity], desired)
    ]


def _dynamic(before: Context, after: Context) -> Iterator[Disruption]:
    old, new = bootstrap_dcs(before), bootstrap_dcs(after)
    if old != new:
        parameters = [(dcs.get("postgresql") or {}).get("parameters") for dcs in (old, new)]
        yield Disruption.RELOAD if parameters[0] == parameters[1] else Disruption.RELOAD_OR_RESTART


def _effect(before: Manifest | None, after: Manifest | None, *, lazy: bool) -> Disruption:
    if before is None or after is None:
        return Disruption.OBJECTS
    if after["kind"] == "Deployment":
        same = _without_annotations(before) == _without_annotations(after)
        return Disruption.OBJECTS if same else Disruption.POOLER
    if after["kind"] != "StatefulSet":
        return Disruption.OBJECTS
    old, new = before["spec"]["template"], after["spec"]["template"]
    if template_digest(old) != template_digest(new):
        is_resize = template_digest(old) == template_digest(with_amounts_of(old, new))
        return Disruption.RESIZE if is_resize and images(before) == images(after) else Disruption.ROLLING_UPDATE
    if images(before) != images(after):
        return Disruption.LATER if lazy else Disruption.ROLLING_UPDATE
    return Disruption.OBJECTS


def _without_annotations(deployment: Manifest) -> Manifest:
    """Return the pod template without annotations, which are patched onto running pooler pods."""
    template = deployment["spec"]["template"]
    metadata = {key: value for key, value in template["metadata"].items() if key != "annotations"}
    return {**template, "metadata": metadata}


def _paths(before: Any, after: Any, at: tuple[str | int, ...]) -> Iterator[str]:
    """Yield the paths at which two manifests differ. List items are matched by name."""
    old_members, new_members = _named(before), _named(after)
    if old_members is None or new_members is None:
        if before != after:
            yield path_of(at)
        return
    for key in [*old_members, *(key for key in new_members if key not in old_members)]:
        if key not in old_members or key not in new_members:
            yield path_of((*at, key))
        elif old_members[key] != new_members[key]:
            yield from _paths(old_members[key], new_members[key], (*at, key))


def _named(value: Any) -> Mapping[str, Any] | None:
    if isinstance(value, Mapping):
        return value
    if not isinstance(value, list) or not value:
        return None
    named = {item["name"]: item for item in value if isinstance(item, Mapping) and isinstance(item.get("name"), str)}
    return named if len(named) == len(value) else None
