"""Waits for a condition instead of a fixed time."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable
from typing import TypeVar

from client import UNREACHABLE
from layout import HOME, MACHINES, Unable

PATIENCE = float(os.environ.get("PGHERD_PATIENCE", "300"))
"""The deadline in seconds."""
QUIET = 3.0
"""Seconds after which a wait is announced, and then repeated at doubling intervals."""
Answer = TypeVar("Answer")


def wait(check: Callable[[], Answer | None], what: str) -> Answer:
    """Return the first true result. After PATIENCE, raise Unable with the last result and crashing components."""
    begin, quiet = time.monotonic(), QUIET
    last: object = None
    while (waited := time.monotonic() - begin) < PATIENCE:
        if waited >= quiet:
            print(f"kubernetes: waiting for {what} ({waited:.0f} s)", file=sys.stderr, flush=True)
            quiet = 2 * waited
        try:
            last = answer = check()
        except UNREACHABLE as error:
            last = error
        else:
            if answer:
                return answer
        time.sleep(0.1)
    raise Unable(
        f"waited {PATIENCE:.0f} s for {what}; last answer: {last}.\n"
        f"Recently started, possibly crashing: {', '.join(fresh()) or 'nothing'}.\n"
        f"The logs of all components are in {HOME}/*/log."
    )


def fresh(seconds: float = 20) -> list[str]:
    """Return the components whose process is younger than the given age."""
    begins = {
        f"{component.name} on {machine.name}": component / "supervise/pid"
        for machine in MACHINES.values()
        for component in machine.components
    }
    return [name for name, pid in begins.items() if pid.exists() and time.time() - pid.stat().st_mtime < seconds]
