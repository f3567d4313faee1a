"""The list of all connection strings. Scripts read it, so its labels and order must not change."""

from __future__ import annotations

import sys
from dataclasses import replace
from functools import partial

from pgherd.cli import output
from pgherd.cli.connect.one_string import login_of
from pgherd.cli.connect.route import ConnectOptions, direct_address, target_pod, tunnel
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.client.connection import Authority, Connection, has_authority, service_address
from pgherd.client.credentials import connection_strings, pooler_strings, recommended_strings
from pgherd.client.failover_strings import PORT, Server, failover_strings
from pgherd.client.session import Session
from pgherd.client.views.members import Members, read_members
from pgherd.client.views.overview import find
from pgherd.desired.databases import client_timeouts
from pgherd.desired.databases.uri_variants import CERTIFICATES


async def show_all(invocation: Invocation, name: str, options: ConnectOptions) -> None:
    """Print the settings. The login is the same as in the short answer."""
    async with invocation.session() as session:
        members = await read_members(session, name)
        pod = await target_pod(session, name, members, options.replica)
        spec = (await find(session, name))["spec"]
        login, secret = await login_of(session, spec, members, options)
        options = replace(options, user=login.user, database=login.database)
        service = f"{name}-repl" if options.replica else name
        address = await direct_address(session, service, options)
        for_applications = await _for_applications(session, name, options, members, is_direct=bool(address))
        can_verify = await has_authority(session, pod)
        if can_verify and sys.stdout.isatty():
            output.note("The recommended- strings for JDBC, node-pg and asyncpg fail each statement over 10 s.")
        settings = Connection(
            namespace=session.namespace,
            name=name,
            host=address,
            port=PORT,
            database=login.database,
            user=login.user,
            service=f"{service}.{session.namespace}.svc",
            secret=secret.metadata.name if secret else None,
            secret_keys=sorted(secret.data) if secret else [],
            authority=Authority.of(name, spec.get("tls") or {}) if can_verify else None,
            strings={},
        )
        tell = partial(_tell, settings, for_applications, options.form)
        if address:
            tell((address, PORT))
        else:
            await tunnel(session, name, options, tell)


def _server(members: Members, replica: bool) -> Server:
    if replica:
        return Server.PREFERABLY_REPLICA
    return Server.ANY if members.leader is not None and members.leader.role == "standby_leader" else Server.WRITABLE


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


def _tell(settings: Connection, for_applications: dict[str, str], form: Format, place: tuple[str, int]) -> None:
    """Print the settings for the address at which this machine reaches the server."""
    (host, port), user, database = place, settings.user, settings.database
    from_here = connection_strings(host, port, database, user)
    recommended = recommended_strings(settings.service, database, user) if settings.authority else {}
    if form.for_programs:
        labelled = {**recommended, **from_here, **for_applications}
        strings = {label.lower().replace(" ", "-"): text for label, text in labelled.items()}
        output.result(replace(settings, host=host, port=port, strings=strings), form)
        return
    facts = {
        "host": host,
        "port": port,
        "database": database,
        "user": user,
        "password": f"pgherd password {settings.name} -n {settings.namespace} -U {user}",
        **from_here,
        "inside the cluster": f"{settings.service}:{PORT}",
        **for_applications,
    }
    if settings.secret:
        facts |= {"Secret": settings.secret, "keys of the Secret": ", ".join(settings.secret_keys)}
    if recommended:
        output.heading(f"Recommended for pods, with the CA mounted at {CERTIFICATES}", recommended)
    else:
        output.note("These strings do not verify the server. To fix: set spec.enableServerCertificate")
    output.heading(f"postgresql {settings.namespace}/{settings.name}", facts)
