"""Entry point of ``pgherd console``.

The web server is imported lazily, so the console that ``pgherd up`` starts costs almost nothing until it is opened.
"""

from __future__ import annotations

import argparse
import select
import socket
import sys
import webbrowser
from collections.abc import Sequence
from pathlib import Path

from pgherd.errors import PgherdError
from pgherd.ui.links import Links, write_link
from pgherd.ui.listener import listen


def main(arguments: Sequence[str]) -> int:
    """Serve until interrupted and return the exit code."""
    parser = argparse.ArgumentParser(prog="pgherd console")
    parser.add_argument("--kubeconfig")
    parser.add_argument("--context")
    parser.add_argument("--address", default="127.0.0.1")
    parser.add_argument("--port", type=int, default=8081)
    parser.add_argument("--browser", action=argparse.BooleanOptionalAction, default=True)
    parser.add_argument("--read-only", action="store_true")
    parser.add_argument("--link-file", type=Path, help="write the link to this file, and start on first use")
    parser.add_argument("--shared", action="store_true", help="serve several users; settings come from the environment")
    options = parser.parse_args(arguments)
    try:
        if options.shared:
            from pgherd.ui.shared_console import serve

            serve(options.kubeconfig, options.context)
            return 0
        with listen(options.address, options.port) as listener:
            _serve(options, listener)
    except PgherdError as error:
        sys.stderr.write(f"pgherd: {error}\n")
        return 1
    except KeyboardInterrupt:
        pass
    return 0


def _serve(options: argparse.Namespace, listener: socket.socket) -> None:
    address = f"http://{options.address}:{options.port}"
    if options.link_file:
        known = Links(lambda path: write_link(options.link_file, address + path))
        select.select([listener], [], [])

    def links() -> Links:
        return known if options.link_file else Links(_LinkPrinter(address, browser=options.browser))

    from pgherd.ui.local_console import serve

    serve(options, listener, links)


class _LinkPrinter:
    """Prints sign-in links to the terminal and opens the first one in a browser."""

    def __init__(self, address: str, *, browser: bool) -> None:
        self._address = address
        self._browser = browser
        self._first = True

    def __call__(self, path: str) -> None:
        link = f"{self._address}{path}"
        sys.stdout.write(f"{'pgherd console' if self._first else 'another browser'}: {link}\n")
        sys.stdout.flush()
        if self._browser and self._first:
            webbrowser.open(link)
        self._first = False


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
