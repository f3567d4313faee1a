"""Whether the password that a role has is the one that it should have.

Each check costs as many rounds of SHA-256 as ``scram_iterations`` of the server says: milliseconds, or a tenth of a
second where somebody raised it; and a cluster may have a thousand roles. So the checks run in a thread, one at a time
for the whole process. Hashing releases the interpreter's lock, and the event loop, which renews the Lease, goes on.

The results of a cluster's last reading are kept with what they are about, so that nothing is computed twice while roles
and Secrets stay as they are. What they are about is held in memory anyway: the wanted roles, and the caches of Secrets.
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
    """Of all clusters of this process."""

    def __init__(self) -> None:
        self._turn = asyncio.Lock()
        self._answers: dict[Key, dict[_Question, bool]] = {}

    async def checked(self, key: Key, catalogs: Catalogs, wanted: DesiredRoles) -> Catalogs:
        """The catalogues, whose roles say whether their passwords fit."""
        known, answers = self._answers.get(key, {}), dict[_Question, bool]()
        roles: dict[str, RoleFacts] = {}
        for name, role in catalogs.roles.items():
            asked = wanted.roles.get(name)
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
        """One role for each call, so that a process that ends waits for one check at most."""
        role, verifier, password = question
        async with self._turn:
            return await asyncio.to_thread(verifier.matches, role, password)
