"""Checks roles' stored verifiers against their desired passwords.

A check takes ``scram_iterations`` rounds of SHA-256, from milliseconds to a tenth of a second, and a cluster may have a
thousand roles. So checks run in a thread, one at a time. Hashing releases the GIL, so the event loop keeps renewing the
Lease.

Results are cached until a role or Secret changes. The cache keys hold only passwords that are in memory anyway.
"""

from __future__ import annotations

import asyncio
from dataclasses import replace

from pgherd.desired.databases.roles import DesiredRoles
from pgherd.facts.catalogs import Catalogs, RoleFacts
from pgherd.facts.key import Key
from pgherd.facts.secret import Secret
from pgherd.facts.verifiers import Verifier

_Question = tuple[str, Verifier, Secret]
"""Role, what is stored for it, and the password that it should have."""


class PasswordChecks:
    """Runs and caches the checks for all clusters."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._answers: dict[Key, dict[_Question, bool]] = {}

    async def checked(self, key: Key, catalogs: Catalogs, desired: DesiredRoles) -> Catalogs:
        """Return the catalogs with ``password_fits`` set on their roles."""
        known, answers = self._answers.get(key, {}), dict[_Question, bool]()
        roles: dict[str, RoleFacts] = {}
        for name, role in catalogs.roles.items():
            asked = desired.roles.get(name)
            if asked is None or asked.password is None or role.verifier is None:
                roles[name] = role
                continue
            question = (name, role.verifier, asked.password)
            answers[question] = known[question] if question in known else await self._check(question)
            roles[name] = replace(role, password_fits=answers[question])
        self._answers[key] = answers
        return replace(catalogs, roles=roles)

    def forget(self, key: Key) -> None:
        """The cluster is gone."""
        self._answers.pop(key, None)

    async def _check(self, question: _Question) -> bool:
        """Check one role per thread call, so that shutdown waits for at most one check."""
        role, verifier, password = question
        async with self._lock:
            return await asyncio.to_thread(verifier.matches, role, password)
