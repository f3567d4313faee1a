"""The recommended settings, for new manifests and as advice on existing ones. Pure.

Each has a cost that does not suit every cluster, so it is no default. A cluster that keeps an earlier default is also
advised to take today's. A field that a manifest sets, even to false, is the user's decision and stays.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from pgherd.api.manifest.constants import SYNCHRONOUS_TIMEOUT_SECONDS
from pgherd.client.objects import at_path
from pgherd.facts.objects.merge_patch import merged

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
    is_default: bool = False
    """True if only a cluster that keeps an earlier default lacks it."""


def _has_replicas(spec: Spec) -> bool:
    return bool(spec.get("numberOfInstances", 0) > 1)


def _may_fail_over_early(spec: Spec) -> bool:
    """A short lock loses commits without synchronous mode, and stops the primary too often without failsafe mode.

    Patroni ignores synchronous mode in a standby cluster.
    """
    is_declined = False in (at_path(spec, "patroni.synchronous_mode"), at_path(spec, "patroni.failsafe_mode"))
    return _has_replicas(spec) and not is_declined and not spec.get("standby")


def _has_pooler(spec: Spec) -> bool:
    for_primary = spec.get("enableConnectionPooler", "connectionPooler" in spec)
    return bool(for_primary or spec.get("enableReplicaConnectionPooler"))


RECOMMENDATIONS = (
    Recommendation(
        {
            "patroni.synchronous_mode": True,
            "patroni.failsafe_mode": True,
            "synchronousTimeoutSeconds": SYNCHRONOUS_TIMEOUT_SECONDS,
        },
        "A failover can lose commits.",
        "each commit waits for a replica; see docs/availability.md",
        lambda spec: _has_replicas(spec) and at_path(spec, "patroni.synchronous_mode") is not False,
        is_default=True,
    ),
    Recommendation(
        {"patroni.ttl": TTL, "patroni.loop_wait": 1, "patroni.retry_timeout": 3},
        "A lost node or a stalled replica pauses the writes for longer than necessary.",
        "needs synchronous mode, and a stalled member loses its role sooner; see docs/availability.md",
        _may_fail_over_early,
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
        is_default=True,
    ),
    Recommendation(
        {"connectionPooler.resources.requests.cpu": "100m", "connectionPooler.resources.requests.memory": "64Mi"},
        "The manifest requests nothing for the pooler. Without a default, it starves on a busy node.",
        "restarts the poolers",
        lambda spec: _has_pooler(spec) and at_path(spec, "connectionPooler.resources") is None,
    ),
    Recommendation(
        {"deletionProtection": True},
        "One wrong prune stops this cluster until its manifest is applied again.",
        "restarts nothing; the field must be removed before a deletion; see docs/deletion.md",
        needs_consent=True,
    ),
)


def missing(spec: Spec, kept: Container[str] = ()) -> Iterator[Recommendation]:
    """Yield the recommendations that suit the cluster, each with only the fields that it lacks.

    ``kept`` has the paths of the fields for which it keeps an earlier default, such as ``spec.patroni.failsafe_mode``.
    """
    for one in RECOMMENDATIONS:
        unset = {
            path: value
            for path, value in one.fields.items()
            if at_path(spec, path) is None and (not one.is_default or f"spec.{path}" in kept)
        }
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
