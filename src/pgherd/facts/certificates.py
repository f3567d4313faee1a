"""Keys and renewal annotations of the certificates that pgherd issues, and the identity expected from a server."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from pgjobs.keys import CERTIFICATE_HOSTS, RENEW_AFTER
from pgjobs.values import parse_time

CHAIN, KEY, AUTHORITIES = "tls.crt", "tls.key", "ca.crt"
"""Keys of the Secret, as in every one of type ``kubernetes.io/tls``."""
KEY_FOR_JDBC = "tls.pk8"
"""The key in the form PKCS #8, DER. Only the Secrets of client certificates have it."""


def due(annotations: Mapping[str, str], hosts: Sequence[str], now: datetime) -> str:
    """Return the reason for issuing a new certificate, or an empty string."""
    if annotations.get(CERTIFICATE_HOSTS) != ",".join(hosts):
        return "it is for other names"
    renew_after = annotations.get(RENEW_AFTER, "")
    if (time := parse_time(renew_after)) is None:
        return "it has no renewal date"
    return f"renewal has been due since {renew_after}" if time <= now else ""


@dataclass(frozen=True)
class ServerIdentity:
    """The certificate of the server must be for ``name`` and signed by one of ``authorities`` (texts in PEM form)."""

    name: str
    authorities: str
