"""Who uses the console, and what the API server lets him do and see.

The answers decide only what is offered; what happens is decided by the API server at each call. They are asked for in
the person's own name, so the console needs no right for it, and remembered for :data:`FRESH` seconds.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Hashable, Iterable, Mapping
from dataclasses import dataclass

from pgherd.client.permissions import Right, may
from pgherd.kube.client import Kube
from pgherd.kube.identity import OURSELVES, Identity
from pgherd.kube.resources import PODS, POSTGRES_OPERATIONS, POSTGRESQLS, SECRETS

FRESH = 60.0
SEE = Right("list", POSTGRESQLS)
RIGHTS: Mapping[str, Right] = {
    "edit": Right("patch", POSTGRESQLS),
    "create": Right("create", POSTGRESQLS),
    "delete": Right("delete", POSTGRESQLS),
    "operate": Right("create", POSTGRES_OPERATIONS),
    "passwords": Right("list", SECRETS),
    "logs": Right("get", PODS, "log"),
}
"""What pages offer → the right that it needs."""


@dataclass(frozen=True)
class Person:
    """``name`` is what pages and the log show. ``signed_in``: he can sign out."""

    name: str
    identity: Identity = OURSELVES
    signed_in: bool = False

    @property
    def key(self) -> tuple[str, str, tuple[str, ...]]:
        """Tells apart who may have different rights; two may be called the same."""
        return self.name, self.identity.user, self.identity.groups


@dataclass(frozen=True)
class Offers:
    """What a page may offer in one namespace. ``read_only``: nothing that changes anything, to anybody."""

    namespace: str
    missing: Mapping[str, Right]
    read_only: bool = False

    def __contains__(self, offer: str) -> bool:
        return offer not in self.missing and not (self.read_only and offer not in ("logs", "passwords"))

    def reason(self, offer: str) -> str:
        """Why not; empty when it is offered."""
        if offer in self:
            return ""
        if self.read_only and offer not in ("logs", "passwords"):
            return "this console is read-only"
        return f"it needs the right to {self.missing[offer]} in namespace {self.namespace}"


class Permissions:
    """Answers of the API server by person."""

    def __init__(self) -> None:
        self._answers: dict[tuple[Hashable, Right, str], tuple[float, bool]] = {}

    async def allowed(self, person: Person, kube: Kube, right: Right, namespace: str = "") -> bool:
        """``kube`` acts as the person; ``namespace`` empty: everywhere."""
        place, now = (person.key, right, namespace), time.monotonic()
        if place not in self._answers or self._answers[place][0] < now - FRESH:
            self._answers[place] = (now, await may(kube, right, namespace))
        return self._answers[place][1]

    async def visible(self, person: Person, kube: Kube, namespaces: Iterable[str]) -> frozenset[str]:
        """Those of the namespaces whose clusters the person may list."""
        candidates = sorted(set(namespaces))
        if await self.allowed(person, kube, SEE):
            return frozenset(candidates)
        answers = await asyncio.gather(*(self.allowed(person, kube, SEE, candidate) for candidate in candidates))
        return frozenset(candidate for candidate, answer in zip(candidates, answers, strict=True) if answer)

    async def offers(self, person: Person, kube: Kube, namespace: str) -> Offers:
        """All questions of a cluster's page at once."""
        answers = await asyncio.gather(*(self.allowed(person, kube, right, namespace) for right in RIGHTS.values()))
        missing = {offer: right for (offer, right), answer in zip(RIGHTS.items(), answers, strict=True) if not answer}
        return Offers(namespace, missing, read_only=not person.identity.writes)

    def forget_old(self) -> None:
        """Called now and then, so that people who left cost nothing."""
        now = time.monotonic()
        self._answers = {place: entry for place, entry in self._answers.items() if entry[0] >= now - FRESH}
