"""Console users and their permissions.

These checks only decide which actions a page offers; the API server authorises every call. They run as the user, so the
console needs no permission for them, and are cached for :data:`FRESH` seconds.
"""

from __future__ import annotations

import asyncio
import time
from collections import OrderedDict
from collections.abc import Hashable, Iterable, Mapping
from dataclasses import dataclass, field

from pgherd.client.permissions import Right, may
from pgherd.fields.stops import Stop
from pgherd.kube.client import Kube
from pgherd.kube.identity import OURSELVES, Identity
from pgherd.kube.resources import PODS, POSTGRES_OPERATIONS, POSTGRESQLS, SECRETS

FRESH = 60.0
SEE = Right("list", POSTGRESQLS)
SEE_PODS = Right("list", PODS)
RIGHTS: Mapping[str, Right] = {
    "edit": Right("patch", POSTGRESQLS),
    "create": Right("create", POSTGRESQLS),
    "delete": Right("delete", POSTGRESQLS),
    "operate": Right("create", POSTGRES_OPERATIONS),
    "cancel": Right("delete", POSTGRES_OPERATIONS),
    "passwords": Right("list", SECRETS),
    "sessions": Right("create", PODS, "exec"),
    "logs": Right("get", PODS, "log"),
}
"""The permission that each action requires."""


@dataclass(frozen=True)
class Person:
    """A user. ``name`` appears in pages and logs. ``signed_in`` is True if they can sign out."""

    name: str
    identity: Identity = OURSELVES
    signed_in: bool = False

    @property
    def key(self) -> tuple[str, str, tuple[str, ...]]:
        """Cache key. Users with the same name may have different permissions."""
        return self.name, self.identity.user, self.identity.groups


@dataclass(frozen=True)
class Offers:
    """The actions available in one namespace. ``read_only`` disables all changes for every user."""

    namespace: str
    missing: Mapping[str, Right]
    read_only: bool = False
    stop: Stop | None = None
    """The stop of the page's cluster."""
    obstacles: Mapping[str, str] = field(default_factory=dict)
    """The actions that this cluster's state rules out, with the cause. ``backup`` needs the right of ``operate``."""

    def __contains__(self, offer: str) -> bool:
        return not self.reason(offer)

    def reason(self, offer: str) -> str:
        """Explain why an action is unavailable. Returns an empty string if it is available."""
        if self.read_only and offer not in ("logs", "passwords"):
            return "this console is read-only"
        if right := self.missing.get("operate" if offer == "backup" else offer):
            return f"it needs the right to {right} in namespace {self.namespace}"
        return self.obstacles.get(offer, "")


class Permissions:
    """Cache of access reviews, per user."""

    def __init__(self) -> None:
        self._answers: OrderedDict[tuple[Hashable, Right, str], tuple[float, bool]] = OrderedDict()

    async def allowed(self, person: Person, kube: Kube, right: Right, namespace: str = "") -> bool:
        """Check a permission. ``kube`` acts as the user. An empty ``namespace`` means all."""
        place, now = (person.key, right, namespace), time.monotonic()
        # The oldest answers come first.
        while self._answers and next(iter(self._answers.values()))[0] < now - FRESH:
            self._answers.popitem(last=False)
        if place not in self._answers:
            answer = await may(kube, right, namespace)
            self._answers.setdefault(place, (time.monotonic(), answer))
        return self._answers[place][1]

    async def visible(
        self, person: Person, kube: Kube, namespaces: Iterable[str], right: Right = SEE
    ) -> frozenset[str]:
        """Those of the namespaces in which the person has the right, by default to list clusters."""
        candidates = sorted(set(namespaces))
        if await self.allowed(person, kube, right):
            return frozenset(candidates)
        answers = await asyncio.gather(*(self.allowed(person, kube, right, candidate) for candidate in candidates))
        return frozenset(candidate for candidate, answer in zip(candidates, answers, strict=True) if answer)

    async def offers(self, person: Person, kube: Kube, namespace: str) -> Offers:
        """Check all actions concurrently."""
        answers = await asyncio.gather(*(self.allowed(person, kube, right, namespace) for right in RIGHTS.values()))
        missing = {offer: right for (offer, right), answer in zip(RIGHTS.items(), answers, strict=True) if not answer}
        return Offers(namespace, missing, read_only=not person.identity.writes)
