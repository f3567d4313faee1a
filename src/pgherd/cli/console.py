"""``pgherd console``: execs the console, which the command line must not import.

The local cluster already runs a console (:mod:`pgherd.cli.local.processes`), which is opened instead.
"""

from __future__ import annotations

import os
import sys
import webbrowser
from dataclasses import dataclass
from importlib.util import find_spec

from pgherd.cli.extras import install_command
from pgherd.cli.invocation import Invocation, default_home, way_to_a_cluster
from pgherd.cli.output import say
from pgherd.errors import LocalError, Unreachable


@dataclass(frozen=True)
class ConsoleOptions:
    """Options of ``console``. Without ``port``, the running console or port 8081 is used."""

    port: int | None = None
    browser: bool = True
    read_only: bool = False
    shared: bool = False


def start(invocation: Invocation, options: ConsoleOptions) -> None:
    """Replace this process with the console. Returns only if a console is already running.

    Raises LocalError when its packages are missing, Unreachable when the local cluster is stopped.
    """
    if not options.shared and invocation.is_local and _opened(options):
        return
    if not find_spec("authlib" if options.shared else "starlette"):
        extra = "shared-console" if options.shared else "console"
        raise LocalError(f"the console's packages are missing. To fix: {install_command(extra)}")
    arguments = ["--browser" if options.browser else "--no-browser"]
    if options.port:
        arguments += ["--port", str(options.port)]
    arguments += ["--read-only"] if options.read_only else []
    arguments += ["--shared"] if options.shared else []
    if invocation.chosen:
        arguments += ["--kubeconfig", str(invocation.chosen)]
    if invocation.context:
        arguments += ["--context", invocation.context]
    sys.stdout.flush()
    os.execv(sys.executable, [sys.executable, "-m", "pgherd.ui", *arguments])


def _opened(options: ConsoleOptions) -> bool:
    """Open the local cluster's console; False if it does not fit. Raises Unreachable if that cluster is stopped."""
    from pgherd.cli.local.home import Home
    from pgherd.cli.local.processes import console_link, running

    home = Home(default_home())
    if not running(home):
        raise Unreachable(f"the local cluster is not running. To fix: {way_to_a_cluster()}")
    link = console_link(home)
    if not link or options.port or options.read_only:
        return False
    say(f"pgherd console: {link}")
    if options.browser:
        webbrowser.open(link)
    return True
