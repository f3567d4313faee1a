"""``pgherd password``: prints a role's password for command substitution."""

from __future__ import annotations

import sys

from pgherd.cli.invocation import Invocation
from pgherd.client.credentials import credentials
from pgherd.client.tenant_secrets import tenant_hint
from pgherd.client.views.members import read_members
from pgherd.client.views.overview import find
from pgherd.errors import PgherdError


async def show(invocation: Invocation, name: str, user: str) -> None:
    """Print the password on standard output only."""
    async with invocation.reading() as session:
        members = await read_members(session, name)
        if not members.labels:
            await find(session, name)
            raise PgherdError(f"postgresql {session.namespace}/{name} has no members or roles yet")
        role = user or members.superuser
        secrets = await credentials(session, members)
        if role not in secrets:
            if hint := await tenant_hint(session, name, role, "password"):
                raise PgherdError(hint)
            there = ", ".join(sorted(secrets)) or "none"
            raise PgherdError(f"{session.namespace}/{name} has no Secret for role {role}; roles with a Secret: {there}")
        value = secrets[role].data["password"]
    sys.stdout.write(value.reveal() + "\n")
