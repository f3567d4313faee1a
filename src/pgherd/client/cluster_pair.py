"""Compares the passwords of two clusters in one namespace, before a switch between them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from pgherd.client.credentials import credentials
from pgherd.client.session import ReadingSession
from pgherd.client.views.members import read_members
from pgherd.errors import Forbidden
from pgherd.facts.objects.config_and_storage import SecretObject


async def password_warnings(session: ReadingSession, source: str, standby: str) -> list[str]:
    """Name the logins that change with the promotion, because the standby's Secrets then set the passwords."""
    try:
        theirs = await credentials(session, await read_members(session, source, ask_patroni=False))
        own = await credentials(session, await read_members(session, standby, ask_patroni=False))
    except Forbidden:
        return [f"the passwords of {source} and {standby} were not compared, because you may not list Secrets"]
    return list(_differences(source, standby, theirs, own))


def _differences(
    source: str, standby: str, theirs: Mapping[str, SecretObject], own: Mapping[str, SecretObject]
) -> Iterator[str]:
    shared = sorted(theirs.keys() & own.keys())
    if changed := [role for role in shared if _password(theirs[role]) != _password(own[role])]:
        yield (
            f"{standby} will set the password in its own Secret for {', '.join(changed)}, so the present one stops "
            f"working. To keep it, first copy the key password from the Secret of {source}"
        )
    if missing := sorted(theirs.keys() - own.keys()):
        yield f"{standby} has no Secret for {', '.join(missing)}. These roles keep their present passwords"


def _password(secret: SecretObject) -> str:
    return secret.data["password"].reveal()
