"""The single-user console, which runs locally with the user's kubeconfig."""

from __future__ import annotations

import argparse
import asyncio
import secrets
import socket
from collections.abc import Callable

from pgherd.kube.client import connect
from pgherd.kube.identity import Identity
from pgherd.ui.access import Access, OwnBrowser
from pgherd.ui.application import application
from pgherd.ui.links import LENGTH, Links, lasting_session
from pgherd.ui.permissions import Person
from pgherd.ui.web_server import run


def serve(options: argparse.Namespace, listener: socket.socket, links: Callable[[], Links]) -> None:
    """Serve until interrupted. Calls ``links`` when ready. Raises PgherdError if the API server is unreachable."""
    asyncio.run(_serve(options, listener, links))


async def _serve(options: argparse.Namespace, listener: socket.socket, links: Callable[[], Links]) -> None:
    kube = await connect(options.kubeconfig, options.context)
    try:
        await kube.server_version()
        # A forwarded port has one of these names, too.
        hosts = {f"{name}:{options.port}" for name in (options.address, "127.0.0.1", "localhost")}
        you = Person("you", Identity(writes=not options.read_only))
        file = options.link_file
        session = lasting_session(file.with_suffix(".session")) if file else secrets.token_urlsafe(LENGTH)
        authenticator = OwnBrowser(links(), session, you)
        await run(Access(application(kube), {host: f"http://{host}" for host in hosts}, authenticator), listener)
    finally:
        await kube.close()
