"""Checking and creating password verifiers.

The check is made here, with the salt and the iterations of the stored verifier, and not by making a new verifier and
comparing texts: SCRAM salts are random, so such a comparison never matches, and every resync would rewrite every role
(spec lifecycle W-21). Formats: RFC 5803 and PostgreSQL's ``pg_authid.rolpassword``.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import hmac
import re
import stringprep
import unicodedata

from pgherd.facts.secret import Secret

SCRAM = "scram-sha-256"
MD5 = "md5"

MOST_ITERATIONS = 20_000_000
"""The most SCRAM iterations that the operator computes for one password. They take about ten seconds of CPU."""

_SCRAM_TEXT = re.compile(r"SCRAM-SHA-256\$(\d{1,9}):([A-Za-z0-9+/=]+)\$([A-Za-z0-9+/=]{44}):([A-Za-z0-9+/=]{44})")
_MD5_TEXT = re.compile(r"md5[0-9a-f]{32}")

# RFC 4013: what a prepared password may not hold.
_PROHIBITED = (
    stringprep.in_table_c12,
    stringprep.in_table_c21_c22,
    stringprep.in_table_c3,
    stringprep.in_table_c4,
    stringprep.in_table_c5,
    stringprep.in_table_c6,
    stringprep.in_table_c7,
    stringprep.in_table_c8,
    stringprep.in_table_c9,
    stringprep.in_table_a1,
)


def method_of(text: str) -> str:
    """``scram-sha-256``, ``md5``, or ``""`` when the text is not a verifier but a password."""
    if _SCRAM_TEXT.fullmatch(text):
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
        scram = _SCRAM_TEXT.fullmatch(self._text.reveal())
        return int(scram[1]) if scram else 0

    def matches(self, role: str, password: Secret) -> bool:
        """True if ``role`` logs in with ``password``, which may itself be a verifier (then the texts must be equal)."""
        stored, text = self._text.reveal(), password.reveal()
        if method_of(text):
            return hmac.compare_digest(stored.encode(), text.encode())
        if self.method == MD5:
            return hmac.compare_digest(stored, _md5(role, text))
        scram = _SCRAM_TEXT.fullmatch(stored)
        if scram is None:
            return False
        iterations, salt, stored_key = int(scram[1]), _decoded(scram[2]), _decoded(scram[3])
        if not iterations or salt is None or stored_key is None:
            return False
        return hmac.compare_digest(_scram_keys(text, salt, iterations)[0], stored_key)


def new_verifier(role: str, password: Secret, method: str, salt: bytes, iterations: int) -> Secret:
    """Return the verifier for a password (RFC 5803). An existing verifier is returned unchanged.

    ``salt`` is 16 fresh random bytes; ``iterations`` is ``scram_iterations`` of the server.
    """
    text = password.reveal()
    if method_of(text):
        return password
    if method == MD5:
        return Secret(_md5(role, text))
    stored_key, server_key = _scram_keys(text, salt, iterations)
    encoded = [base64.b64encode(part).decode() for part in (salt, stored_key, server_key)]
    return Secret(f"SCRAM-SHA-256${iterations}:{encoded[0]}${encoded[1]}:{encoded[2]}")


def _md5(role: str, password: str) -> str:
    return f"md5{hashlib.md5(password.encode() + role.encode(), usedforsecurity=False).hexdigest()}"


def login_keys(password: str, salt: bytes, iterations: int) -> tuple[bytes, bytes]:
    """ClientKey and ServerKey (RFC 5802). The hashing releases the interpreter's lock."""
    salted = hashlib.pbkdf2_hmac("sha256", saslprep(password), salt, iterations)
    return hmac.digest(salted, b"Client Key", "sha256"), hmac.digest(salted, b"Server Key", "sha256")


def _scram_keys(password: str, salt: bytes, iterations: int) -> tuple[bytes, bytes]:
    """StoredKey and ServerKey."""
    client_key, server_key = login_keys(password, salt, iterations)
    return hashlib.sha256(client_key).digest(), server_key


def _decoded(text: str) -> bytes | None:
    try:
        return base64.b64decode(text, validate=True)
    except binascii.Error:
        return None


def saslprep(password: str) -> bytes:
    """The password as PostgreSQL prepares it (RFC 4013); one that cannot be prepared is used as it is.

    PostgreSQL checks prohibited characters and text direction after mapping, not after normalisation.
    """
    if password.isascii():
        return password.encode()
    mapped = "".join(
        " " if stringprep.in_table_c12(char) else char for char in password if not stringprep.in_table_b1(char)
    )
    prepared = unicodedata.normalize("NFKC", mapped)
    if not mapped or any(prohibited(char) for prohibited in _PROHIBITED for char in mapped):
        return password.encode()
    if any(stringprep.in_table_d1(char) for char in mapped) and (
        any(stringprep.in_table_d2(char) for char in mapped)
        or not (stringprep.in_table_d1(mapped[0]) and stringprep.in_table_d1(mapped[-1]))
    ):
        return password.encode()
    return prepared.encode()
