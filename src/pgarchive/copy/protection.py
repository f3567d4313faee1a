"""Keeps the copy from holding data that its bucket's credentials alone can read, if those of the first store cannot.

Pure. The copy gets the bytes that the first store returns, which that store has decrypted. Its key is not passed on: a
key of KMS belongs to one provider, and a customer's key would make the objects that a copy already has unreadable.
"""

from __future__ import annotations

from collections.abc import Mapping

from pgarchive.codec.key_variables import EARLIER_KEY, KEYS, NO_KEY
from pgarchive.errors import ConfigurationError
from pgarchive.location import is_on, s3_encryption

CONSENT = "PGARCHIVE_WITHOUT_KEY"
"""A variable of the copy. If it is true, the copy needs no key."""


def missing_key(first: Mapping[str, str], copy: Mapping[str, str]) -> ConfigurationError | None:
    """Return the error if only the first store encrypts with a key of the user. Both mappings have plain names."""
    if not _has_own_key(first) or _has_own_key(copy) or _is_encrypted(first) or is_on(copy.get(CONSENT)):
        return None
    return ConfigurationError(
        "spec.backup.copy",
        "gets no data, because it lacks a key like that of the first store",
        f"set COPY_WALG_S3_SSE_KMS_ID or WALG_LIBSODIUM_KEY, or accept the bucket's own encryption with COPY_{CONSENT}"
        "=true. An earlier key must not be none",
    )


def _has_own_key(variables: Mapping[str, str]) -> bool:
    is_s3 = any(map(variables.get, ("WALG_S3_PREFIX", "WALE_S3_PREFIX", "WAL_S3_BUCKET")))
    return is_s3 and s3_encryption(variables).get("server_side_encryption", "AES256") != "AES256"


def _is_encrypted(variables: Mapping[str, str]) -> bool:
    """True if all that can be copied was encrypted before its upload."""
    reads_plain = any(name.startswith(EARLIER_KEY) and text.strip() == NO_KEY for name, text in variables.items())
    return not reads_plain and any(variables.get(key) or variables.get(f"{key}_PATH") for key in KEYS)
