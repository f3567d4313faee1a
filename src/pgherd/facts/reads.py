"""Marks on database pods that decide where the replica Service leads, if the manifest has ``maxReplicaLag``."""

from __future__ import annotations

READS = "pgherd.io/reads"
"""Pod label with one of the two values below. A pod without it is not in the Service."""
SERVING = "serving"
"""The replica Service selects the pod."""
LAGGING = "lagging"
"""The replica exceeded the limit, and has not stayed below it for long enough since."""

CROSSED = "pgherd.io/lag-crossed-at"
"""Pod annotation with the time since which a serving replica has lagged, or a lagging one has kept up."""
