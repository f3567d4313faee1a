"""The columns that kubectl and ``pgherd get`` show of a cluster: name, type, path; and its first status.

They stand outside :mod:`pgherd.api`, whose models take longer to import than a list takes to print.
"""

from __future__ import annotations

POSTGRESQL_COLUMNS = (
    ("Team", "string", ".spec.teamId"),
    ("Version", "string", ".spec.postgresql.version"),
    ("Pods", "integer", ".spec.numberOfInstances"),
    ("Volume", "string", ".spec.volume.size"),
    ("CPU-Request", "string", ".spec.resources.requests.cpu"),
    ("Memory-Request", "string", ".spec.resources.requests.memory"),
    ("Age", "date", ".metadata.creationTimestamp"),
    ("Status", "string", ".status.PostgresClusterStatus"),
    ("Ready", "string", '.status.conditions[?(@.type=="Ready")].status'),
    ("Ready-Members", "integer", ".status.readyMembers"),
    ("Primary", "string", ".status.primary"),
    ("Running-Version", "string", ".status.runningVersion"),
)
"""The Zalando operator's columns keep their positions. The added ones show what runs."""

UNPROCESSED = {"observedGeneration": 0}
"""Default status of a new cluster. Without a generation that differs, Helm and Flux would take it for healthy."""
