"""``pgherd login``: a personal database login that is valid for one hour."""

from __future__ import annotations

import sys
from urllib.parse import quote

from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.client.objects import conditions_of
from pgherd.client.operations import logins
from pgherd.client.views.overview import find
from pgherd.conditions.names import STOPPED
from pgherd.errors import PgherdError
from pgherd.facts.key import Key
from pgherd.fields.stops import stop_of
from pgherd.kube.resources import SERVICES


async def login(invocation: Invocation, name: str, database: str) -> None:
    """Print a connection string. The password appears nowhere else."""
    async with invocation.session() as session:
        resource = await find(session, name)
        if conditions_of(resource).get("Ready", {}).get("reason") in STOPPED and (
            stop := stop_of(name, resource["spec"])
        ):
            raise PgherdError(f"postgresql {session.namespace}/{name} {stop.state}. To fix: {stop.start_command}")
        given = await logins.ask(session.kube, Key(session.namespace, name))
        service = await session.kube.get(SERVICES.whole().at(session.namespace, name))
    address = service["spec"].get("clusterIP") or "None"
    host = address if address != "None" else f"{name}.{session.namespace}.svc"
    output.note(given.message)
    host = f"[{host}]" if ":" in host else host
    user, password = quote(given.role, safe=""), given.password.reveal()
    sys.stdout.write(f"postgresql://{user}:{password}@{host}:5432/{quote(database, safe='')}?sslmode=require\n")
