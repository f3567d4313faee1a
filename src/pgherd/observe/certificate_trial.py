"""Loads the files of ``spec.tls`` with OpenSSL, as a server will, before any pod mounts them.

This happens in the operator, because no running pod has a new Secret. So it judges only what every build refuses, and
not the strength of a key.
"""

from __future__ import annotations

import ssl
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from pgherd.certificates import file_in_memory
from pgherd.desired.context import Context
from pgherd.desired.pods.tls import certificates
from pgherd.errors import Fault
from pgherd.facts.secret import Secret

_CHAIN, _KEY, _AUTHORITY = "spec.tls.certificateFile", "spec.tls.privateKeyFile", "spec.tls.caFile"
_OVERRIDES = frozenset({"ssl", "ssl_cert_file", "ssl_key_file", "ssl_ca_file", "ssl_passphrase_command"})
_NO_START = "PostgreSQL would not start"


@dataclass(frozen=True)
class TlsFile:
    field: str
    secret: str
    key: str


def tls_files(ctx: Context) -> Iterator[TlsFile]:
    """Yield the files that certainly come from the Secrets. Parameters and other volumes can take their place."""
    spec, used = ctx.postgresql.spec, certificates(ctx)
    parameters = {name.lower() for name, value in (spec.postgresql.parameters or {}).items() if value != "on"}
    is_covered = any(volume.mount_path.startswith("/tls") for volume in spec.additional_volumes or ())
    if spec.tls is None or used is None or is_covered or parameters & _OVERRIDES:
        return
    for field, path in ((_CHAIN, used.certificate), (_KEY, used.key), (_AUTHORITY, used.authority)):
        directory, _, key = path.rpartition("/")
        if directory in used.secrets:
            yield TlsFile(field, used.secrets[directory], key)


def tls_fault(secrets: Mapping[TlsFile, Mapping[str, Secret]]) -> Fault | None:
    """Return the first fault, given the data of each file's Secret."""
    for file, data in secrets.items():
        if file.key not in data:
            problem = f"needs the key {file.key}, which the Secret {file.secret} lacks; {_NO_START}"
            return Fault(file.field, problem, f"add it, or name one of: {', '.join(sorted(data))}")
        if file.field != _KEY and not _has_certificate(data[file.key]):
            problem = f"the key {file.key} of the Secret {file.secret} holds no certificate; {_NO_START}"
            return Fault(file.field, problem, "store it in PEM format")
    texts = {file.field: data[file.key] for file, data in secrets.items()}
    if _CHAIN in texts and _KEY in texts and (reason := _why_no_pair(texts[_CHAIN], texts[_KEY])):
        fix = "store the certificate's own key, in PEM format and without a passphrase"
        return Fault(_KEY, f"cannot be loaded ({reason}); {_NO_START}", fix)
    return None


def _has_certificate(text: Secret) -> bool:
    try:
        with file_in_memory(text.reveal()) as file:
            ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_verify_locations(file)
    except (ssl.SSLError, ValueError):
        return False
    return True


def _why_no_pair(chain: Secret, key: Secret) -> str:
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.set_ciphers("DEFAULT:@SECLEVEL=0")
    try:
        with file_in_memory(chain.reveal()) as chain_file, file_in_memory(key.reveal()) as key_file:
            server.load_cert_chain(chain_file, key_file, password=lambda: b"")
    except (ssl.SSLError, ValueError) as error:
        return str(getattr(error, "reason", None) or "no readable key").lower().replace("_", " ")
    return ""
