"""Makes SIGTERM end a Patroni that is still starting.

Until Patroni has armed its shutdown guard, its handler raises SystemExit wherever the main thread happens to be. The
REST API's threads then wait forever for those that were not created yet, and the pod hangs until its grace period of
five minutes ends. The process exits at once instead, because it has not started PostgreSQL or changed the DCS.
"""

from __future__ import annotations

import os
from typing import Any

from pgherd_instance.system.patching import Original, wrap


def install() -> None:
    wrap("patroni.daemon.AbstractPatroniDaemon.sigterm_handler", _exit_if_starting)


def _exit_if_starting(handle: Original, daemon: Any, *arguments: Any) -> None:
    if daemon._on_sigterm is None:
        os._exit(0)
    handle(daemon, *arguments)
