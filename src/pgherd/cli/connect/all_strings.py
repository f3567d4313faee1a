"""The list of all connection strings. Scripts read it, so its labels and order must not change."""

from __future__ import annotations

import sys
from dataclasses import replace
from functools import partial

from pgherd.cli import output
from pgherd.cli.connect.one_string import choose_login
from pgherd.cli.connect.route import ConnectOptions, direct_address, service_address, target_pod, tunnel
from pgherd.cli.invocation import Invocation
from pgherd.client.credentials import connection_strings, pooler_strings, recommended_strings
from pgherd.client.failover_strings import PORT, Server, failover_strings
from pgherd.client.session import Session
from pgherd.client.views.members import Members, read_members
from pgherd.client.views.overview import find
from pgherd.desired.databases import client_timeouts
from pgherd.desired.databases.uri_variants import CERTIFICATES
from pgherd.errors import Forbidden
from pgherd.kube.resources import PODS


async def show_all(invocation: Invocation, name: str, options: ConnectOptions) -> None:
    """Print the settings. The login is the same as in the short answer."""
    async with invocation.session() as session:
        members = await read_members(session, name)
        pod = await target_pod(session, name, members, options.replica)
        login, secret = await choose_login(session, (await find(session, name))["spec"], members, options)
        options = replace(options, user=login.user, database=login.database)
        address = await direct_address(session, f"{name}-repl" if options.replica else name, options)
        for_applications = await _for_applications(session, name, options, members, is_direct=bool(address))
        if secret:
            for_applications |= {"Secret": secret.metadata.name, "keys of the Secret": ", ".join(sorted(secret.data))}
        recommended = await _recommended(session, name, options, pod)
        if recommended and sys.stdout.isatty():
            output.note("The recommended- strings for JDBC, node-pg and asyncpg fail each statement over 10 s.")
        tell = partial(_tell, session, name, options, recommended, for_applications)
        if address:
            tell((address, PORT))
        else:
            await tunnel(session, name, options, tell)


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
        address = await service_address(session, service)
        return address if is_direct or not address else f"{service}.{session.namespace}.svc"

    services = (f"{name}-repl", name) if options.replica else (name, f"{name}-repl")
    hosts = [found for service in services if (found := await host(service))]
    settings = {**failover_strings(hosts, _server(members, options.replica), options.database, options.user)}
    if pooler := await host(f"{name}-pooler-repl" if options.replica else f"{name}-pooler"):
        settings |= pooler_strings(pooler, options.database, options.user)
        settings["pooler failover URI"] = f"{settings['pooler URI']}&{client_timeouts.LIBPQ}"
        settings["pooler failover JDBC"] = f"{settings['pooler JDBC']}&{client_timeouts.JDBC}"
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
