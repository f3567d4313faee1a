"""WAL-G security settings that pgarchive does not support.

Pure. They are rejected, because ignoring one would leave the archive without the requested protection. The operator
uses this list to report them before they reach a pod.
"""

from __future__ import annotations

import base64
from collections.abc import Mapping

from pgarchive.errors import ConfigurationError

KEY_SIZE = 32
"""Size of an SSE-C key, in bytes."""
_OWN_KEY = "use WALG_LIBSODIUM_KEY or WALG_PGP_KEY"
_REFUSED: Mapping[str, tuple[str, str]] = {
    "WALG_CSE_KMS_ID": ("", _OWN_KEY),
    "YC_CSE_KMS_KEY_ID": ("", _OWN_KEY),
    "WALG_ENVELOPE_PGP_KEY": ("", _OWN_KEY),
    "WALG_ENVELOPE_PGP_KEY_PATH": ("", _OWN_KEY),
    "WALG_ENVELOPE_PGP_YC_CSE_KMS_KEY_ID": ("", _OWN_KEY),
    "GCS_ENCRYPTION_KEY": ("gs", "use WALG_LIBSODIUM_KEY, or a key of Cloud KMS on the bucket"),
    "S3_RETENTION_PERIOD": ("s3", "set a default retention on the bucket (S3 Object Lock)"),
}
"""Variable → (the kind of store that it is about, empty for all; what to use instead)."""
_OFF = {"S3_RETENTION_PERIOD": ("-1", "0")}
WARNING_ONLY = frozenset({"S3_RETENTION_PERIOD"})
"""These cause only a warning: an archive that can be deleted early is better than none."""


def problem(name: str, value: str | None, kind: str) -> ConfigurationError | None:
    """Return the error if a store of this ``Location.kind`` cannot honor the variable, else None.

    ``value`` is None if it is unknown, for example because it comes from a Secret.
    """
    if name == "WALG_S3_SSE_C" and kind == "s3" and value is not None and not _is_customer_key(value):
        fix = f"give {KEY_SIZE} characters, or as many bytes in base64"
        return ConfigurationError(name, f"is not a key of {KEY_SIZE} bytes", fix)
    store, fix = _REFUSED.get(name, ("none", ""))
    if store not in ("", kind) or value in _OFF.get(name, ()):
        return None
    return ConfigurationError(name, "is not supported", fix)


def require_support(variables: Mapping[str, str], kind: str) -> None:
    """Raises ConfigurationError for the first variable that has a ``problem``."""
    for name, value in variables.items():
        if value and name not in WARNING_ONLY and (error := problem(name, value, kind)):
            raise error


def in_base64(key: str) -> str:
    """WAL-G takes the 32 bytes of a customer's key as they are; other programs take them in base64."""
    return base64.b64encode(key.encode()).decode() if len(key.encode()) == KEY_SIZE else key


def _is_customer_key(text: str) -> bool:
    try:
        return len(base64.b64decode(in_base64(text), validate=True)) == KEY_SIZE
    except ValueError:
        return False
