"""The webhook's certificate, kept in a Secret that all operators of an installation share.

It is self-signed, because only the API server must trust it. After a renewal the previous certificate stays trusted, so
that every operator has time to load the new one.
"""

from __future__ import annotations

import ssl
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

from pgherd.certificates import file_in_memory, make_pair, server_extensions
from pgherd.errors import LocalError
from pgherd.facts.certificates import AUTHORITIES, CHAIN, KEY, due
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.secret import Secret
from pgjobs.keys import CERTIFICATE_HOSTS, RENEW_AFTER

VALID = timedelta(days=365)
RENEWED_AFTER = timedelta(days=240)


@dataclass(frozen=True)
class Certificate:
    """Texts in PEM form. ``authorities``: what the API server has to trust."""

    chain: str
    key: Secret = field(repr=False)
    authorities: str
    renew_after: str = ""
    hosts: str = ""

    def is_due(self, hosts: Sequence[str], now: datetime) -> bool:
        """True if the certificate is due for renewal or covers other hosts."""
        return bool(due({CERTIFICATE_HOSTS: self.hosts, RENEW_AFTER: self.renew_after}, hosts, now))

    def manifest(self, namespace: str, name: str) -> dict[str, Any]:
        """The Secret that keeps it."""
        return {
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {
                "namespace": namespace,
                "name": name,
                "annotations": {RENEW_AFTER: self.renew_after, CERTIFICATE_HOSTS: self.hosts},
            },
            "type": "kubernetes.io/tls",
            "stringData": {CHAIN: self.chain, KEY: self.key, AUTHORITIES: self.authorities},
        }


def stored(secret: SecretObject) -> Certificate | None:
    """The certificate in a Secret; None when a part is missing. Without an authority it is its own."""
    data: Mapping[str, Secret] = secret.data
    if not data.get(CHAIN) or not data.get(KEY):
        return None
    chain = data[CHAIN].reveal()
    authorities = data[AUTHORITIES].reveal() if data.get(AUTHORITIES) else chain
    annotations = secret.metadata.annotations
    return Certificate(
        chain, data[KEY], authorities, annotations.get(RENEW_AFTER, ""), annotations.get(CERTIFICATE_HOSTS, "")
    )


async def make(hosts: Sequence[str], previous: Certificate | None = None) -> Certificate:
    """A new pair for these names or addresses. Raises LocalError when ``openssl`` is missing or fails."""
    extensions = {"basicConstraints": "critical,CA:TRUE", **server_extensions(hosts)}
    pair = await make_pair("pgherd webhook", extensions, VALID)
    authorities = pair.certificate + (previous.chain if previous is not None else "")
    renew_after = (datetime.now(UTC) + RENEWED_AFTER).isoformat(timespec="seconds")
    return Certificate(pair.certificate, pair.key, authorities, renew_after, ",".join(hosts))


def use(context: ssl.SSLContext, certificate: Certificate) -> None:
    """Use the certificate for new connections. Raises LocalError if it is invalid."""
    with file_in_memory(certificate.chain) as chain, file_in_memory(certificate.key.reveal()) as key:
        try:
            context.load_cert_chain(chain, key)
        except ssl.SSLError as error:
            raise LocalError(f"the certificate of the webhook cannot be used: {error.reason}") from None
