"""Makes the test process the init process of its pods."""

from __future__ import annotations

import contextlib
import ctypes
import functools
import os
import re
import threading
import time
from pathlib import Path

from localkube.node.reaper import PR_SET_CHILD_SUBREAPER, children

INTERVAL = 0.5


@functools.cache
def adopt() -> None:
    """Adopt the orphans of all descendants, and reap those that ran in a pod.

    A test that kills a pod's processes also kills ``nsenter``, the parent of an ``exec`` command outside the pod. The
    pod's PID namespace cannot end until the command's new parent has reaped it.
    """
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    threading.Thread(target=_reap_forever, daemon=True).start()


def _reap_forever() -> None:
    own_depth = _namespace_depth(os.getpid())
    while True:
        for pid in children():
            with contextlib.suppress(OSError):  # it was reaped meanwhile
                # The exit code of any other child may belong to a Popen object.
                if _namespace_depth(pid) > own_depth:
                    os.waitpid(pid, os.WNOHANG)
        time.sleep(INTERVAL)


def _namespace_depth(pid: int) -> int:
    """Return the number of nested PID namespaces that contain the process."""
    return len(re.findall(r"(?m)^NSpid:(.*)", Path(f"/proc/{pid}/status").read_text(errors="replace"))[0].split())
