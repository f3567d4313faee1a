"""The ``pgherd`` command line. It needs only a kubeconfig; only ``cli/local`` imports localkube.

``commands`` declares options and help. The module named after a command implements it and is imported when the command
runs, so ``--help`` loads neither psycopg nor the Kubernetes client. Results go to standard output as a table, JSON or
YAML. An error is one message with its fix on standard error (:mod:`pgherd.cli.failures`).
"""

from __future__ import annotations

import io
import os
import signal
import sys
from typing import TextIO

from pgherd.cli import collector, dataclass_methods


def main() -> None:
    """Entry point of the console script.

    PID 1 of a container receives only signals that it handles, so the handler is installed before the slow imports.
    Otherwise an operator stopped in its first seconds would keep running, and keep its Lease, until it is killed.
    """
    if os.name != "posix":
        sys.exit("pgherd: Windows is not supported. To fix: install and run pgherd in WSL")
    if os.getpid() == 1:
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))
    for stream in (sys.stdout, sys.stderr):
        _accept_all_text(stream)
    collector.postpone()
    dataclass_methods.defer()
    from pgherd.cli.application import application
    from pgherd.cli.failures import guarded

    sys.exit(guarded(application))


def _accept_all_text(stream: TextIO | None) -> None:
    """Let a stream print any character, whatever the locale.

    Files and pipes get UTF-8, which JSON and YAML require. So does a terminal with an ASCII locale, which is nearly
    always a UTF-8 terminal without a locale. Other terminals get escapes for characters that they cannot show.
    """
    if not isinstance(stream, io.TextIOWrapper):
        return
    encoding = stream.encoding.lower().replace("_", "-")
    is_ascii = encoding in ("ascii", "us-ascii", "ansi-x3.4-1968")
    stream.reconfigure(
        encoding="utf-8" if is_ascii or not stream.isatty() else stream.encoding, errors="backslashreplace"
    )
