"""Keeps a replica without a container out of its primary's tablespaces.

Under ``pgherd up``, all pods see the same paths. A replica that replayed ``CREATE TABLESPACE`` would write to the
primary's files. It stops at that record instead, as it does on Kubernetes if its pod lacks the location.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

from pgherd_instance.system import tablespaces
from pgherd_instance.system.patching import Original


def confine(launch: Original, command: str, data: str, *rest: Any) -> Any:
    directory = Path(data)
    if os.environ.get("PGHERD_POD_ROOT"):
        if (directory / "standby.signal").exists() and not tablespaces.exist(directory):
            tablespaces.confine(directory)
        else:
            tablespaces.end_confinement(directory)
    return launch(command, data, *rest)
