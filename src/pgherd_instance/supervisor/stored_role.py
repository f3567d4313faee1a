"""Keeps the volume of a writable cluster from starting as a primary in a standby cluster.

That happens if a source is deleted, its volumes stay, and it is recreated with ``spec.standby``. The DCS is then empty,
and Patroni fills it from the cached configuration on the volume, not from the pod's environment.

Starting as a standby instead would rewind the data, and discard the rows that the new source lacks.
"""

from __future__ import annotations

import os
from pathlib import Path

from pgherd_instance.config.configuration import membership
from pgherd_instance.config.environment import Environment
from pgherd_instance.config.patroni_environment import patroni_environment
from pgherd_instance.system import cached_configuration, imports
from pgherd_instance.system.errors import InstanceError


def check_standby_start(environment: Environment) -> None:
    """Raise InstanceError if Patroni would ignore ``spec.standby``. Exits the process on a stop signal."""
    if not is_of_writable_cluster(environment.paths.data):
        return
    os.environ.clear()
    os.environ.update(patroni_environment(environment, bin_dir="/usr/bin"))
    # Imported on demand: it takes half a second.
    with imports.fast():
        from pgherd_instance.dcs.client import Dcs

    stored = Dcs(membership(environment)).read().config
    if stored is None or not stored.data:
        raise InstanceError(
            "the volume is that of a writable cluster, which would accept writes despite spec.standby. To fix: if the "
            "source has every row, delete this cluster and its volume claims, and create it again. If no other "
            "cluster has taken over, remove spec.standby"
        )


def is_of_writable_cluster(data: Path) -> bool:
    """True if the cached configuration names no source. Without a cache, Patroni uses the environment."""
    cached = cached_configuration.read(data)
    return not cached.get("standby_cluster") if cached else False
