"""The parts of a database pod that belong to ``spec.walVolume``. Proofs and checks keep their WAL with their data."""

from __future__ import annotations

from pgherd.desired.context import Context
from pgherd.desired.manifest import Manifest
from pgherd.desired.pods.environment import Environment, variable
from pgherd.facts.volumes.volume_layout import VolumeLayout
from pgjobs.wal_volume import MOUNT, VARIABLE


def wal_mounts(ctx: Context) -> list[Manifest]:
    """Return the mount for each container that has the data volume, where ``pg_wal`` links to it."""
    return [{"name": VolumeLayout.WAL_VOLUME, "mountPath": MOUNT}] if ctx.wal.volume else []


def wal_environment(ctx: Context) -> Environment:
    return [variable(VARIABLE, ctx.wal.stage.value)] if ctx.wal.volume else []
