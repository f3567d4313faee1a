"""Sign-in sessions. They are kept in memory; the cookie holds only a random key."""

from __future__ import annotations

import asyncio
import secrets
import time
from dataclasses import dataclass, field

from pgherd.ui.permissions import Person
from pgherd.ui.sign_in.issuer import IdToken

LONGEST = 12 * 3600.0
"""Maximum session length in seconds, regardless of token renewals."""


@dataclass
class Session:
    """One browser. ``proof`` and ``person`` change together, when the issuer gives a new token."""

    proof: IdToken
    person: Person
    ends: float = field(default_factory=lambda: time.time() + LONGEST)
    renewing: asyncio.Lock = field(default_factory=asyncio.Lock)
    """A refresh token may be good for one use only."""

    @property
    def proved(self) -> bool:
        """True until the token or the session expires."""
        return time.time() < min(self.proof.until, self.ends)


class Sessions:
    """All sessions, keyed by cookie value."""

    def __init__(self) -> None:
        self._sessions: dict[str, Session] = {}

    def open(self, proof: IdToken, person: Person) -> str:
        """Create a session and return its cookie value. Also removes expired sessions."""
        now = time.time()
        self._sessions = {key: session for key, session in self._sessions.items() if session.ends > now}
        key = secrets.token_urlsafe(32)
        self._sessions[key] = Session(proof, person)
        return key

    def find(self, key: str) -> Session | None:
        """Return the session, or None if it is unknown or expired."""
        session = self._sessions.get(key)
        return session if session and session.ends > time.time() else None

    def close(self, key: str) -> None:
        """End the session immediately, including its open pages."""
        self._sessions.pop(key, None)
