"""Derives the server's identity from the manifest's certificate and verifies it against the manifest's CA.

The CA may be meant for client certificates, or be outdated. Every operator login would then fail, leaving a working
database unmanaged. So an in-memory handshake tests the pair first. If it fails, sessions are encrypted but not
verified, and the user is warned. Forcing this fallback requires write access to the Secret that holds the key.
"""

from __future__ import annotations

import functools
import posixpath
import ssl
import time
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any

from pgherd.api.manifest.server import Tls
from pgherd.certificates import file_in_memory
from pgherd.errors import Fault
from pgherd.facts.certificates import ServerIdentity
from pgherd.facts.secret import Secret

AT_ANY_TIME = 0x200000
"""OpenSSL's X509_V_FLAG_NO_CHECK_TIME, for which Python has no name: a certificate that has expired can be read."""
REMEMBERED, TRUSTED_FOR = 256, 10.0
"""The number of results that are kept, and the seconds of a period. A handshake costs as much as planning a pass."""
FIX = "provide the CA that signed the certificate; until then sessions are encrypted and not verified"


def identity(
    cluster: str, tls: Tls, certificates: Mapping[str, Secret], authorities: Mapping[str, Secret]
) -> ServerIdentity | Fault | None:
    """Return the identity expected from the pods, or a Fault if the CA does not verify the certificate.

    The mappings hold the data of the Secrets mounted for ``tls``. Returns None without a CA, or if the files are not in
    those Secrets.
    """
    chain, key = _pair(tls, certificates)
    authority = _authority(tls, authorities) if tls.ca_file else None
    if not (chain and key and authority):
        return None
    try:
        certificate = _trusted(chain, key, authority, int(time.time() // TRUSTED_FOR))
    except (ssl.SSLError, ValueError) as error:
        reason = getattr(error, "verify_message", "") or getattr(error, "reason", "") or type(error).__name__
        return Fault("spec.tls.caFile", f"does not verify the certificate of the database ({reason})", FIX)
    name = _name(certificate)
    # A wildcard stands for one label, whatever it is.
    return ServerIdentity(name.replace("*", cluster, 1), authority.reveal()) if name else None


@functools.lru_cache(REMEMBERED)
def _trusted(chain: Secret, key: Secret, authority: Secret, _period: int) -> Mapping[str, Any]:
    """Like :func:`_verified`. A success counts for one period, because any certificate of the chain can expire."""
    return _verified(chain.reveal(), key, _client(authority.reveal()))


def expiry(tls: Tls, certificates: Mapping[str, Secret], authorities: Mapping[str, Secret]) -> float | None:
    """Return the earliest expiry of the certificate and its CAs as a Unix timestamp, or None if it is unusable."""
    chain, key = _pair(tls, certificates)
    return _expiry(chain, key, _authority(tls, authorities)) if chain and key else None


@functools.lru_cache(REMEMBERED)
def _expiry(chain: Secret, key: Secret, authority: Secret | None) -> float | None:
    try:
        client = _client(chain.reveal())  # trusted by itself, whoever has signed it
        client.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN | AT_ANY_TIME
        certificate = _verified(chain.reveal(), key, client)
        if authority:
            with suppress(ssl.SSLError, ValueError, TypeError):
                client.load_verify_locations(cadata=authority.reveal())
        return _end_of_chain(certificate, client.get_ca_certs())
    except (ssl.SSLError, ValueError, KeyError):
        return None


def _end_of_chain(certificate: Mapping[str, Any], known: Iterable[Mapping[str, Any]]) -> float:
    """Return the earliest expiry in the certificate's chain.

    A bundle may have unrelated CAs, and the previous certificate of a renewed one.
    """
    newest = {one["subject"]: one for one in sorted(known, key=_end)}
    chain = [certificate]
    while issuer := newest.pop(chain[-1]["issuer"], None):
        chain.append(issuer)
    return min(map(_end, chain))


def _end(certificate: Mapping[str, Any]) -> float:
    return float(ssl.cert_time_to_seconds(certificate["notAfter"]))


def _authority(tls: Tls, authorities: Mapping[str, Secret]) -> Secret | None:
    return authorities.get(_key(tls.ca_file or "ca.crt", "/tlsca" if tls.ca_secret_name else "/tls"))


def _pair(tls: Tls, certificates: Mapping[str, Secret]) -> tuple[Secret | None, Secret | None]:
    """The server's certificate, with those that lead to its authority, and its key."""
    chain = certificates.get(_key(tls.certificate_file or "tls.crt", "/tls"))
    return chain, certificates.get(_key(tls.private_key_file or "tls.key", "/tls"))


def _key(file: str, directory: str) -> str:
    """Return the Secret key for a mounted file. A path outside the mount matches no key."""
    path = posixpath.normpath(posixpath.join(directory, file))
    return path.removeprefix(f"{directory}/")


def _client(authority: str) -> ssl.SSLContext:
    """One that trusts ``authority`` and does not compare names."""
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client.check_hostname = False
    client.load_verify_locations(cadata=authority)
    return client


def _verified(chain: str, key: Secret, client: ssl.SSLContext) -> Mapping[str, Any]:
    """The server's certificate, as this client sees it. Raises ssl.SSLError, ValueError."""
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    with file_in_memory(chain) as chain_file, file_in_memory(key.reveal()) as key_file:
        # Without a password of its own, OpenSSL would ask the terminal for one of an encrypted key.
        server.load_cert_chain(chain_file, key_file, password=lambda: b"")
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = (client.wrap_bio(to_client, to_server), server.wrap_bio(to_server, to_client, server_side=True))
    waiting = set(ends)
    while waiting:
        for end in ends:
            try:
                end.do_handshake()
            except ssl.SSLWantReadError:
                continue
            waiting.discard(end)
    return ends[0].getpeercert() or {}


def _name(certificate: Mapping[str, Any]) -> str:
    """A name that libpq accepts: the first alternative one, else the common name (documentation of ``verify-full``)."""
    for kind, name in certificate.get("subjectAltName", ()):
        if kind in ("DNS", "IP Address"):
            return str(name)
    names = [value for part in certificate.get("subject", ()) for key, value in part if key == "commonName"]
    return names[0] if names else ""
