"""The way from this machine to a cluster: its Service, or a tunnel.

The tunnel looks up the primary for each connection, so clients that reconnect after a switchover reach the new one.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from pgherd.cli import output
from pgherd.cli.output import Format
from pgherd.cli.psql import primary
from pgherd.client.connection import cluster_ip, is_reachable
from pgherd.client.failover_strings import PORT
from pgherd.client.session import Session
from pgherd.client.views.members import Members, read_members
from pgherd.client.views.overview import find
from pgherd.client.views.stopped import no_server
from pgherd.errors import PgherdError
from pgherd.facts.reads import SERVING
from pgherd.kube.port_forward import forward
from pgherd.kube.resources import PODS, SERVICES
from pgjobs.keys import READS


@dataclass(frozen=True)
class ConnectOptions:
    """Options of ``connect``. With ``port`` 0, a tunnel is opened on a free port only if needed."""

    port: int = 0
    user: str = ""
    database: str = ""
    replica: bool = False
    form: Format = Format.TABLE


async def direct_address(session: Session, service: str, options: ConnectOptions) -> str:
    """Return the address of the Service; empty if a tunnel is needed or requested."""
    address = cluster_ip(await session.kube.get(SERVICES.whole().at(session.namespace, service)))
    return address if not options.port and await is_reachable(address) else ""


async def tunnel(session: Session, name: str, options: ConnectOptions, tell: Callable[[tuple[str, int]], None]) -> None:
    """Pass the local end to ``tell``, and serve until the command is interrupted."""
    server = await asyncio.start_server(partial(_serve, session, name, options.replica), "127.0.0.1", options.port)
    tell(server.sockets[0].getsockname())
    sys.stdout.flush()  # a script reads the settings while the tunnel is open
    output.note("the tunnel is open until Ctrl-C")
    async with server:
        await server.serve_forever()


async def _serve(
    session: Session, name: str, replica: bool, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    """Forward one client. An error closes its connection but not the tunnel."""
    try:
        pod = await target_pod(session, name, await read_members(session, name, ask_patroni=False), replica)
        await forward(session.kube, PODS.at(session.namespace, pod), PORT, reader, writer)
    except (PgherdError, ConnectionError) as error:
        output.note(f"a connection ended: {error}", style="yellow")
    finally:
        writer.close()


async def target_pod(session: Session, name: str, members: Members, replica: bool) -> str:
    """Name of the pod to connect to. Raises PgherdError if no member qualifies."""
    if not replica:
        return await primary(session, name, members)
    resource = await find(session, name)
    if resource["spec"].get("maxReplicaLag"):
        serving = {pod.metadata.name for pod in members.pods if pod.metadata.labels.get(READS) == SERVING}
        rows = [row for row in members.rows if row.name in serving]
    else:
        rows = [row for row in members.rows if not row.leads]
    for row in rows:
        if row.healthy:
            return row.name
    raise no_server(resource, members, "has no healthy replica")
