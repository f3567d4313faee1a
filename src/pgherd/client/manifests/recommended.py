"""The recommended settings, for new manifests and as advice on existing ones. Pure.

They are not defaults, because a manifest must mean the same whenever it is applied. A field that a manifest sets, even
to false, is the user's decision and stays.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from pgherd.client.objects import at_path
from pgherd.facts.merge_patch import merged

Spec = Mapping[str, Any]

TTL = 20
"""Lifetime of the leader lock in seconds. It outlasts three requests that use up ``retry_timeout``."""


@dataclass(frozen=True)
class Recommendation:
    """``fields`` maps paths below ``spec`` to values. ``risk`` says what happens without them."""

    fields: Mapping[str, bool | int | str]
    risk: str
    cost: str
    suits: Callable[[Spec], bool] = lambda _: True
    needs_consent: bool = False
    """True if a new manifest gets it only on request."""


def _has_replicas(spec: Spec) -> bool:
    return bool(spec.get("numberOfInstances", 0) > 1)


def _keeps_commits(spec: Spec) -> bool:
    """True unless the cluster has no replica, or declines a setting that a safe failover needs."""
    is_declined = False in (at_path(spec, "patroni.synchronous_mode"), at_path(spec, "patroni.failsafe_mode"))
    return _has_replicas(spec) and not is_declined


def _may_fail_over_early(spec: Spec) -> bool:
    """A short lock loses commits without synchronous mode, and stops the primary too often without failsafe mode.

    Patroni ignores synchronous mode in a standby cluster.
    """
    return _keeps_commits(spec) and not spec.get("standby")


def _has_pooler(spec: Spec) -> bool:
    for_primary = spec.get("enableConnectionPooler", "connectionPooler" in spec)
    return bool(for_primary or spec.get("enableReplicaConnectionPooler"))


RECOMMENDATIONS = (
    Recommendation(
        {
            "patroni.synchronous_mode": True,
            "patroni.failsafe_mode": True,
            "patroni.ttl": TTL,
            "patroni.loop_wait": 1,
            "patroni.retry_timeout": 3,
            "synchronousTimeoutSeconds": 4,
        },
        "Failover is not set up to take only seconds and keep every commit.",
        "each commit waits for a replica, and a stalled member loses its role sooner; see docs/availability.md",
        _may_fail_over_early,
    ),
    Recommendation(
        {"patroni.synchronous_mode": True, "patroni.failsafe_mode": True},
        "After its promotion, this standby cluster could lose commits in a failover.",
        "after the promotion, each commit waits for a replica; see docs/availability.md",
        lambda spec: _keeps_commits(spec) and bool(spec.get("standby")),
    ),
    Recommendation(
        {"postgresql.tuning": "auto"},
        "Most parameters do not follow the members' memory, CPU and volume.",
        "takes a reload; plans may change, and the WAL may take a fifth of the volume; see docs/tuning.md",
    ),
    Recommendation(
        {"spreadMembers": True},
        "The manifest does not spread the members over zones and nodes.",
        "restarts the members",
        lambda spec: _has_replicas(spec) and not spec.get("topologySpreadConstraints"),
    ),
    Recommendation(
        {"enableServerCertificate": True},
        "The manifest asks for no certificate with which clients can verify the server.",
        "restarts the members and poolers",
        lambda spec: not at_path(spec, "tls.secretName"),
    ),
    Recommendation(
        {"connectionPooler.startupOptions": "refuse"},
        "The pooler drops startup options, such as search_path.",
        "needs pgherd's pooler image, and restarts the poolers; clients that send such options can no longer log in",
        _has_pooler,
    ),
    Recommendation(
        {"connectionPooler.resources.requests.cpu": "100m", "connectionPooler.resources.requests.memory": "64Mi"},
        "The manifest requests nothing for the pooler. Without a default, it starves on a busy node.",
        "restarts the poolers",
        lambda spec: _has_pooler(spec) and at_path(spec, "connectionPooler.resources") is None,
    ),
    Recommendation(
        {"deletionProtection": True},
        "One wrong prune, or the deletion of the namespace, can delete this cluster.",
        "restarts nothing; the field must be removed before a deletion; see docs/deletion.md",
        needs_consent=True,
    ),
)


def missing(spec: Spec) -> Iterator[Recommendation]:
    """Yield the recommendations that suit the cluster, each with only the fields that it leaves unset."""
    for one in RECOMMENDATIONS:
        unset = {path: value for path, value in one.fields.items() if at_path(spec, path) is None}
        if unset and one.suits(spec):
            yield replace(one, fields=unset)


def with_recommended(spec: Spec) -> dict[str, Any]:
    """Return the spec with the recommended settings that it lacks."""
    result = dict(spec)
    for one in missing(spec):
        for path, value in () if one.needs_consent else one.fields.items():
            result = merged(result, _nested(path, value))
    return result


def _nested(path: str, value: object) -> dict[str, Any]:
    name, _, rest = path.partition(".")
    return {name: _nested(rest, value) if rest else value}
