"""The paths on a member's data volume, as far as the operator needs them."""

from __future__ import annotations

from typing import Final


class VolumeLayout:
    """Constants of the image. They are the same in Spilo, and existing volumes depend on them."""

    VOLUME: Final = "pgdata"
    """Name of the volume in a pod, and of the StatefulSet's claim template."""
    WAL_VOLUME: Final = "pgwal"
    """The same for ``spec.walVolume``, which Spilo lacks."""
    MOUNT: Final = "/home/postgres/pgdata"
    ROOT: Final = f"{MOUNT}/pgroot"
    """Value of ``PGROOT``: the parent of the data directory."""
    ROOT_IN_SHELL: Final = f"$PGHERD_POD_ROOT${{PGROOT:-{ROOT}}}"
    """:attr:`ROOT` for a script that runs in a pod. Under localkube, a pod's paths have a prefix."""
    DATA_IN_SHELL: Final = f"{ROOT_IN_SHELL}/data"
    WAL: Final = "pg_wal"
    """Relative to the data directory."""
