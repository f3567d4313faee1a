"""A CA like those of old EKS and MicroK8s clusters: without key identifiers and ``keyUsage``."""

from __future__ import annotations

import datetime
import ipaddress
import ssl
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

SERVER_NAME = "kubernetes.default"


def write_certificates(folder: Path, address: str = "127.0.0.1") -> Path:
    """Write ``ca.crt``, and a server's ``tls.crt`` and ``tls.key``. Return the folder."""
    authority_key, server_key = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))
    now, month = datetime.datetime.now(datetime.UTC), datetime.timedelta(days=30)

    def certificate(name: str, key: ec.EllipticCurvePrivateKey, extension: x509.ExtensionType) -> bytes:
        builder = x509.CertificateBuilder(
            issuer_name=x509.Name.from_rfc4514_string("CN=kubernetes"),
            subject_name=x509.Name.from_rfc4514_string(f"CN={name}"),
            public_key=key.public_key(),
            serial_number=x509.random_serial_number(),
        )
        builder = builder.not_valid_before(now - month).not_valid_after(now + month)
        return builder.add_extension(extension, critical=False).sign(authority_key, SHA256()).public_bytes(Encoding.PEM)

    names = x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address(address)), x509.DNSName(SERVER_NAME)])
    is_authority = x509.BasicConstraints(ca=True, path_length=None)
    folder.mkdir(exist_ok=True)
    (folder / "ca.crt").write_bytes(certificate("kubernetes", authority_key, is_authority))
    (folder / "tls.crt").write_bytes(certificate("server", server_key, names))
    (folder / "tls.key").write_bytes(server_key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
    return folder


def server_context(folder: Path) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / "tls.crt", folder / "tls.key")
    return context
