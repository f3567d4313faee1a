"""Checks roles' stored verifiers against their desired passwords.

A check takes as many rounds of SHA-256 as the verifier names, and a cluster may have thousands of roles. So checks run
outside the event loop (:mod:`pgherd.lanes`), one at a time for each cluster. Each role may store its own verifier. One
that is too costly to check counts as a wrong password, and is replaced like one.

Results are cached until a role or Secret changes. The cache keys hold only passwords that are in memory anyway.
"""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from pgherd.desired.databases.roles import DesiredRoles
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.databases.verifiers import MOST_ITERATIONS, Verifier, method_of
from pgherd.facts.key import Key
from pgherd.facts.secret import Secret
from pgherd.lanes import computed
from pgherd.postgres.passwords import hashed

_Question = tuple[str, Verifier, Secret]
"""Role, what is stored for it, and the password that it should have."""
_Answers = dict[_Question, bool]


class PasswordChecks:
    """Runs and caches the checks for all clusters."""

    def __init__(self) -> None:
        self._answers: dict[Key, _Answers] = {}

    async def checked(self, key: Key, catalogs: Catalogs, desired: DesiredRoles) -> Catalogs:
        """Return the catalogs with ``password_fits`` set on their roles."""
        answers, new = await computed(_questions, catalogs, desired, self._answers.get(key, {}))
        for question in new:
            answers[question] = await password_fits(*question)
        self._answers[key] = answers
        return await computed(_answered, catalogs, answers)

    def evict(self, key: Key) -> None:
        """The cluster is gone."""
        self._answers.pop(key, None)


def _questions(catalogs: Catalogs, desired: DesiredRoles, known: _Answers) -> tuple[_Answers, list[_Question]]:
    """Return the known answers that are still needed, and the questions that have none."""
    questions = [
        (name, role.verifier, asked.password)
        for name, role in catalogs.roles.items()
        if (asked := desired.roles.get(name)) and asked.password is not None and role.verifier is not None
    ]
    return {one: known[one] for one in questions if one in known}, [one for one in questions if one not in known]


async def password_fits(role: str, verifier: Verifier, password: Secret) -> bool:
    """Check one password, outside the event loop."""
    cost = 0 if method_of(password.reveal()) else verifier.iterations
    if cost > MOST_ITERATIONS:
        return False
    return await hashed(role, cost, partial(verifier.matches, role, password))


def _answered(catalogs: Catalogs, answers: _Answers) -> Catalogs:
    checked = {name: replace(catalogs.roles[name], password_fits=fits) for (name, _, _), fits in answers.items()}
    return replace(catalogs, roles={**catalogs.roles, **checked})
