"""Restarts the pod's main program in the same container, with the pod's original environment.

The supervisor and Patroni get only a part of that environment. The full one contains passwords, so it is kept in an
anonymous file that only the supervisor has open.
"""

from __future__ import annotations

import contextlib
import json
import os
import sys
from collections.abc import Mapping
from typing import NoReturn

VARIABLE = "PGHERD_GIVEN_ENVIRONMENT"
"""Variable with the file descriptor."""
MOVED = "PGHERD_OTHER_DATA"
"""Set if the local data has a different system identifier than the DCS."""
OTHER_DATA = 75
"""Exit status of Patroni in that case (:mod:`pgherd_instance.patroni.features.upgrades`)."""
REQUESTED = 76
"""The supervisor's substitute for Patroni's exit status after a requested restart."""


def keep(variables: Mapping[str, str]) -> dict[str, str]:
    """Save the environment, and return the variable with which the supervisor finds it."""
    file = os.memfd_create("pgherd-environment", 0)
    os.write(file, json.dumps(dict(variables)).encode())
    return {VARIABLE: str(file)}


def given() -> dict[str, str]:
    """Return the saved environment, or an empty one. Child processes do not inherit it."""
    number = os.environ.pop(VARIABLE, "")
    with contextlib.suppress(OSError, ValueError):
        file = int(number)
        os.set_inheritable(file, False)
        content: dict[str, str] = json.loads(os.pread(file, os.fstat(file).st_size, 0))
        return content
    return {}


def start(variables: Mapping[str, str], *, other_data: bool) -> NoReturn:
    """Replace this process with the main program."""
    moved = {MOVED: "1"} if other_data else {}
    sys.stderr.flush()
    os.execve(sys.executable, [sys.executable, "-m", "pgherd_instance"], {**variables, **moved})
