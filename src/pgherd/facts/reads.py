"""Values of the pod label :data:`~pgjobs.keys.READS`, which is set if the manifest has ``maxReplicaLag``."""

from __future__ import annotations

SERVING = "serving"
"""The replica Service selects the pod."""
LAGGING = "lagging"
"""The replica exceeded the limit, and has not stayed below it for long enough since."""
