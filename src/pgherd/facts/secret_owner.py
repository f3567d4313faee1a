"""Ownership of Secrets outside their cluster's namespace (spec lifecycle 4.13).

Labels hold only the cluster's name, which is not unique across namespaces, so an annotation holds the full name. A
Secret that names another cluster is never written or deleted. One that names no cluster is never deleted.
"""

from __future__ import annotations

from pgherd.facts.view import View

CLUSTER = "pgherd.io/cluster"
"""Annotation of a Secret outside the namespace of its cluster: ``NAMESPACE/NAME`` of the resource."""


def claimed_by(view: View) -> str:
    """The cluster that a Secret names as its own; empty when it names none."""
    return view.metadata.annotations.get(CLUSTER, "")
