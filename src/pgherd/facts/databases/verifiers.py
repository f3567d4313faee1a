"""Password verifiers, guarded like the passwords themselves. :mod:`pgjobs.scram` computes them."""

from __future__ import annotations

import hmac
import re

from pgherd.facts.secret import Secret
from pgjobs import scram

SCRAM = "scram-sha-256"
MD5 = "md5"

MOST_ITERATIONS = 20_000_000
"""The most SCRAM iterations that the operator computes for one password. They take about ten seconds of CPU."""

_MD5_TEXT = re.compile(r"md5[0-9a-f]{32}")


def method_of(text: str) -> str:
    """``scram-sha-256``, ``md5``, or ``""`` when the text is not a verifier but a password."""
    if scram.VERIFIER.fullmatch(text):
        return SCRAM
    return MD5 if _MD5_TEXT.fullmatch(text) else ""


class Verifier:
    """A stored verifier. It is guarded like a password: an md5 one is enough to log in."""

    __slots__ = ("_text",)

    def __init__(self, text: str) -> None:
        self._text = Secret(text)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Verifier) and self._text == other._text

    def __hash__(self) -> int:
        return hash(("pgherd.Verifier", self._text))

    def __repr__(self) -> str:
        return f"<{self.method or 'unknown'} verifier>"

    @property
    def method(self) -> str:
        """``scram-sha-256``, ``md5``, or ``""`` for anything else."""
        return method_of(self._text.reveal())

    @property
    def iterations(self) -> int:
        """The cost of :meth:`matches`; 0 for any other method than SCRAM."""
        parts = scram.VERIFIER.fullmatch(self._text.reveal())
        return int(parts[1]) if parts else 0

    def matches(self, role: str, password: Secret) -> bool:
        """True if ``role`` logs in with ``password``, which may itself be a verifier (then the texts must be equal)."""
        stored, text = self._text.reveal(), password.reveal()
        if method_of(text):
            return hmac.compare_digest(stored.encode(), text.encode())
        return scram.matches(stored, role, text)


def new_verifier(role: str, password: Secret, method: str, salt: bytes, iterations: int) -> Secret:
    """Return the verifier for a password (RFC 5803). An existing verifier is returned unchanged.

    ``salt`` is 16 fresh random bytes; ``iterations`` is ``scram_iterations`` of the server.
    """
    text = password.reveal()
    if method_of(text):
        return password
    return Secret(scram.md5_verifier(role, text) if method == MD5 else scram.scram_verifier(text, salt, iterations))
