"""The password verifiers in ``pg_authid.rolpassword``: SCRAM (RFC 5803), and the older md5.

A password is checked with the salt and the iterations of the stored verifier. A new verifier would have another salt,
so its text never matches, and every resync would rewrite every role (spec lifecycle W-21).
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import hmac
import re
import stringprep
import unicodedata

VERIFIER = re.compile(r"SCRAM-SHA-256\$(\d{1,9}):([A-Za-z0-9+/=]+)\$([A-Za-z0-9+/=]{44}):([A-Za-z0-9+/=]{44})")
"""Its groups are the iterations, the salt, StoredKey and ServerKey."""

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


def matches(verifier: str, role: str, password: str) -> bool:
    """True if ``role`` logs in with this clear-text password. An unreadable verifier matches none."""
    parts = VERIFIER.fullmatch(verifier)
    if parts is None:
        return hmac.compare_digest(verifier.encode(), md5_verifier(role, password).encode())
    try:
        salt, stored_key = (base64.b64decode(part, validate=True) for part in parts.group(2, 3))
    except binascii.Error:
        return False
    iterations = int(parts[1])
    return iterations > 0 and hmac.compare_digest(_stored_keys(password, salt, iterations)[0], stored_key)


def scram_verifier(password: str, salt: bytes, iterations: int) -> str:
    encoded = [base64.b64encode(part).decode() for part in (salt, *_stored_keys(password, salt, iterations))]
    return f"SCRAM-SHA-256${iterations}:{encoded[0]}${encoded[1]}:{encoded[2]}"


def md5_verifier(role: str, password: str) -> str:
    return f"md5{hashlib.md5(password.encode() + role.encode(), usedforsecurity=False).hexdigest()}"


def login_keys(password: str, salt: bytes, iterations: int) -> tuple[bytes, bytes]:
    """ClientKey and ServerKey (RFC 5802). The hashing releases the interpreter's lock."""
    salted = hashlib.pbkdf2_hmac("sha256", saslprep(password), salt, iterations)
    return hmac.digest(salted, b"Client Key", "sha256"), hmac.digest(salted, b"Server Key", "sha256")


def _stored_keys(password: str, salt: bytes, iterations: int) -> tuple[bytes, bytes]:
    """StoredKey and ServerKey."""
    client_key, server_key = login_keys(password, salt, iterations)
    return hashlib.sha256(client_key).digest(), server_key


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
