"""``pgherd password``: prints a role's password for command substitution."""

from __future__ import annotations

import sys

from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.client.credentials import credentials
from pgherd.client.tenant_secrets import tenant_hint
from pgherd.client.views.members import read_members
from pgherd.client.views.overview import find
from pgherd.errors import PgherdError
from pgherd.facts.databases.dated_logins import current_name


async def show(invocation: Invocation, name: str, user: str) -> None:
    """Print the password on standard output only."""
    async with invocation.reading() as session:
        members = await read_members(session, name)
        if not members.labels:
            await find(session, name)
            raise PgherdError(f"postgresql {session.namespace}/{name} has no members or roles yet")
        role = user or members.superuser
        secrets = await credentials(session, members)
        login = current_name(role, secrets)
        if login not in secrets:
            if hint := await tenant_hint(session, name, role, "password"):
                raise PgherdError(hint)
            there = ", ".join(sorted(secrets)) or "none"
            raise PgherdError(f"{session.namespace}/{name} has no Secret for role {role}; roles with a Secret: {there}")
        value = secrets[login].data["password"]
    if login != role:
        output.note(f"since its rotation, {role} logs in as {login}; this is the password of {login}")
    sys.stdout.write(value.reveal() + "\n")
