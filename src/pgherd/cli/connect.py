"""``pgherd connect``: prints connection settings, and opens a tunnel if the Service is unreachable.

The tunnel looks up the primary for each connection, so clients that reconnect after a switchover reach the new one.
"""

from __future__ import annotations

import asyncio
import sys
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.cli.psql import primary
from pgherd.client.credentials import connection_strings, credentials, pooler_strings, recommended_strings
from pgherd.client.failover_strings import PORT, Server, failover_strings
from pgherd.client.session import Session
from pgherd.client.views.members import Members, read_members
from pgherd.client.views.overview import find
from pgherd.desired.databases import client_timeouts
from pgherd.desired.databases.uri_variants import CERTIFICATES
from pgherd.errors import Forbidden, NotFound, PgherdError
from pgherd.facts.reads import READS, SERVING
from pgherd.kube.port_forward import forward
from pgherd.kube.resources import PODS, SERVICES

REACHABLE_WITHIN = 1.0
"""Timeout for probing the Service's address, in seconds."""


@dataclass(frozen=True)
class ConnectOptions:
    """Options of ``connect``. With ``port`` 0, a tunnel is opened on a free port only if needed."""

    port: int = 0
    user: str = ""
    database: str = "postgres"
    replica: bool = False
    form: Format = Format.TABLE


async def connect(invocation: Invocation, name: str, options: ConnectOptions) -> None:
    """Print the settings; with a tunnel, serve until the command is interrupted."""
    async with invocation.session() as session:
        members = await read_members(session, name)
        pod = await _target(session, name, members, options.replica)
        options = replace(options, user=options.user or members.superuser)
        service = await session.kube.get(
            SERVICES.whole().at(session.namespace, f"{name}-repl" if options.replica else name)
        )
        address = _cluster_ip(service)
        is_direct = not options.port and await _is_open(address)
        for_applications = await _for_applications(session, name, options, members, is_direct=is_direct)
        recommended = await _recommended(session, name, options, pod)
        tell = partial(_tell, session, name, options, recommended, for_applications)
        if is_direct:
            tell((address, PORT))
            return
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
        pod = await _target(session, name, await read_members(session, name, ask_patroni=False), replica)
        await forward(session.kube, PODS.at(session.namespace, pod), PORT, reader, writer)
    except (PgherdError, ConnectionError) as error:
        output.note(f"a connection ended: {error}", style="yellow")
    finally:
        writer.close()


async def _target(session: Session, name: str, members: Members, replica: bool) -> str:
    """Name of the pod to connect to. Raises PgherdError if no member qualifies."""
    if not replica:
        return await primary(session, name, members)
    if (await find(session, name))["spec"].get("maxReplicaLag"):
        serving = {pod.metadata.name for pod in members.pods if pod.metadata.labels.get(READS) == SERVING}
        rows = [row for row in members.rows if row.name in serving]
    else:
        rows = [row for row in members.rows if not row.leads]
    for row in rows:
        if row.healthy:
            return row.name
    raise PgherdError(f"postgresql {session.namespace}/{name} has no healthy replica. To fix: pgherd status {name}")


async def _address(session: Session, name: str) -> str:
    """Return the address of a Service; empty if it is missing, or the user may not read it."""
    try:
        return _cluster_ip(await session.kube.get(SERVICES.whole().at(session.namespace, name)))
    except NotFound:
        return ""
    except Forbidden as refusal:
        session.unread.add(f"the address of Service {name}", refusal)
        return ""


def _cluster_ip(service: dict[str, Any]) -> str:
    address = str(service["spec"].get("clusterIP") or "")
    return "" if address == "None" else address


async def _is_open(address: str) -> bool:
    if not address:
        return False
    try:
        async with asyncio.timeout(REACHABLE_WITHIN):
            _, writer = await asyncio.open_connection(address, PORT)
    except OSError:
        return False
    writer.close()
    return True


def _server(members: Members, replica: bool) -> Server:
    if replica:
        return Server.PREFERABLY_REPLICA
    return Server.ANY if members.leader is not None and members.leader.role == "standby_leader" else Server.WRITABLE


async def _recommended(session: Session, name: str, options: ConnectOptions, pod: str) -> dict[str, str]:
    """Return the strings that verify the server; empty if the pod is not known to have a CA."""
    try:
        containers = (await session.kube.get(PODS.whole().at(session.namespace, pod)))["spec"]["containers"]
    except Forbidden as refusal:
        session.unread.add("the server's certificate", refusal)
        return {}
    if not any(variable["name"] == "SSL_CA_FILE" for one in containers for variable in one.get("env", ())):
        return {}
    service = f"{name}-repl" if options.replica else name
    return {**recommended_strings(f"{service}.{session.namespace}.svc", options.database, options.user)}


async def _for_applications(
    session: Session, name: str, options: ConnectOptions, members: Members, *, is_direct: bool
) -> dict[str, str]:
    """Return the settings that use no tunnel. Services are given by address if this machine reaches them."""

    async def host(service: str) -> str:
        address = await _address(session, service)
        return address if is_direct or not address else f"{service}.{session.namespace}.svc"

    services = (f"{name}-repl", name) if options.replica else (name, f"{name}-repl")
    hosts = [found for service in services if (found := await host(service))]
    settings = {**failover_strings(hosts, _server(members, options.replica), options.database, options.user)}
    if pooler := await host(f"{name}-pooler-repl" if options.replica else f"{name}-pooler"):
        settings |= pooler_strings(pooler, options.database, options.user)
        settings["pooler failover URI"] = f"{settings['pooler URI']}&{client_timeouts.LIBPQ}"
        settings["pooler failover JDBC"] = f"{settings['pooler JDBC']}&{client_timeouts.JDBC}"
    try:
        if secret := (await credentials(session, members)).get(options.user):
            settings |= {"Secret": secret.metadata.name, "keys of the Secret": ", ".join(sorted(secret.data))}
    except Forbidden as refusal:
        session.unread.add("the role's Secret", refusal)
    return settings


def _tell(
    session: Session,
    name: str,
    options: ConnectOptions,
    recommended: dict[str, str],
    for_applications: dict[str, str],
    place: tuple[str, int],
) -> None:
    """Print the connection settings in all formats, without the password."""
    (host, port), user, database = place, options.user, options.database
    inside = f"{name}-repl" if options.replica else name
    facts = {
        "host": host,
        "port": port,
        "database": database,
        "user": user,
        "password": f"pgherd password {name} -n {session.namespace} -U {user}",
        **connection_strings(host, port, database, user),
        "inside the cluster": f"{inside}.{session.namespace}.svc:{PORT}",
        **for_applications,
    }
    if options.form.for_programs:
        output.data(recommended | facts, options.form)
        return
    if recommended:
        output.heading(f"Recommended for pods, with the CA mounted at {CERTIFICATES}", recommended)
    else:
        output.note("These strings do not verify the server. To fix: set spec.enableServerCertificate")
    output.heading(f"postgresql {session.namespace}/{name}", facts)
