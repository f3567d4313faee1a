"""The cluster that a credential Secret belongs to, and the namespaces that receive Secrets (spec lifecycle 4.13).

Labels hold only the cluster's name, which is not unique across namespaces, so an annotation holds the full name. A
Secret that names another cluster is never written or deleted. One in another namespace that names no cluster is never
deleted.

Users copy Secrets with their annotations, for example to a standby cluster. A second annotation therefore names the
Secret itself, and a copy belongs to no cluster.
"""

from __future__ import annotations

import re
from collections.abc import Container
from dataclasses import dataclass

from pgherd.facts.key import Key
from pgherd.facts.objects.view import View
from pgherd.facts.unknown import Unknown
from pgjobs.keys import SECRET_CLUSTER, SECRET_ORIGINAL

CONSENT = "pgherd-consent"
"""The ConfigMap with which a namespace accepts Secrets of clusters in other namespaces."""
SENDERS = "secrets-from"
"""Its key: namespaces, or clusters as ``NAMESPACE/NAME``, separated by commas or white space."""


@dataclass(frozen=True)
class Recipient:
    """Another namespace that a manifest puts Secrets into.

    ``senders`` is the text of its consent, or None without that ConfigMap. ``has_namesake`` is true if it has a cluster
    of the same name, whose Secrets would have the same names.
    """

    senders: str | Unknown | None = None
    has_namesake: bool = False

    def accepts(self, cluster: Key) -> bool:
        """True if the consent lists the cluster or its namespace."""
        listed = re.findall(r"[a-z0-9/.-]+", self.senders.lower()) if isinstance(self.senders, str) else []
        return cluster.namespace in listed or str(cluster) in listed


def owner_record(cluster: Key, secret: Key) -> dict[str, str]:
    """Return the annotations that make a Secret the cluster's."""
    return {SECRET_CLUSTER: str(cluster), SECRET_ORIGINAL: str(secret)}


def claimed_by(view: View) -> str:
    """Return the cluster that a Secret names as its own; empty if it names none, or is a copy."""
    metadata = view.metadata
    here = f"{metadata.namespace}/{metadata.name}"
    return (
        metadata.annotations.get(SECRET_CLUSTER, "") if metadata.annotations.get(SECRET_ORIGINAL, here) == here else ""
    )


def other_controller(view: View, parents: Container[tuple[str, str]]) -> str:
    """Return ``Kind/name`` of the object that controls a Secret instead of its cluster, such as an ExternalSecret.

    ``parents`` holds the kind and name of the cluster's own owners, which its children inherit.
    """
    for owner in view.metadata.owner_references:
        if owner.controller and owner.kind != "postgresql" and (owner.kind, owner.name) not in parents:
            return f"{owner.kind}/{owner.name}"
    return ""
