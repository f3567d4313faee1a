"""The variables with encryption keys, and a digest by which the operator compares a Secret with a pod's key. Pure."""

from __future__ import annotations

import hashlib

KEYS = ("WALG_LIBSODIUM_KEY", "WALG_PGP_KEY")
"""The first one that is set encrypts."""
EARLIER_KEY = "PGARCHIVE_EARLIER_KEY"
"""Each variable whose name begins with this has a key that is used only for reading."""
NO_KEY = "none"
"""Stands for unencrypted objects, as an earlier key and as a fingerprint."""


def key_digest(text: str) -> str:
    """Return a name for a variable's value that may be shown. Line breaks may be escaped."""
    line = text.strip().replace("\n", "\\n").replace("\r", "")
    return hashlib.blake2b(line.encode(), person=b"pgarchive", digest_size=4).hexdigest()
