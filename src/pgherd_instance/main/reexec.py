"""The pod's main program started anew in the same container, with the environment that the pod was given.

Patroni gets a part of that environment only, and so does the process above it. The whole lies in a file without a name
that this process alone has open: it holds passwords.
"""

from __future__ import annotations

import contextlib
import json
import os
import sys
from collections.abc import Mapping
from typing import NoReturn

VARIABLE = "PGHERD_GIVEN_ENVIRONMENT"
"""Number of the file descriptor."""
MOVED = "PGHERD_OTHER_DATA"
"""Set when the data here were found to be others than those that the store names."""
OTHER_DATA = 75
"""Exit status of Patroni in that case (:mod:`pgherd_instance.patroni.upgrades`)."""
ASKED_FOR = 76
"""What the supervisor makes of Patroni's status when somebody asked for a new start."""


def keep(variables: Mapping[str, str]) -> dict[str, str]:
    """What the supervisor's environment needs beside Patroni's."""
    file = os.memfd_create("pgherd-environment", 0)
    os.write(file, json.dumps(dict(variables)).encode())
    return {VARIABLE: str(file)}


def given() -> dict[str, str]:
    """Take it over; no child inherits it. Empty when nothing was kept."""
    number = os.environ.pop(VARIABLE, "")
    with contextlib.suppress(OSError, ValueError):
        file = int(number)
        os.set_inheritable(file, False)
        content: dict[str, str] = json.loads(os.pread(file, os.fstat(file).st_size, 0))
        return content
    return {}


def start(variables: Mapping[str, str], *, other_data: bool) -> NoReturn:
    """Turn into the main program."""
    moved = {MOVED: "1"} if other_data else {}
    sys.stderr.flush()
    os.execve(sys.executable, [sys.executable, "-m", "pgherd_instance"], {**variables, **moved})
