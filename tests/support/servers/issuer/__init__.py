"""An issuer of OpenID Connect: npm's ``oidc-provider`` behind TLS, fetched once per machine and user."""

from __future__ import annotations

import contextlib
import json
import subprocess
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.support.host.addresses import free_port, own_address
from tests.support.host.fetched import from_npm
from tests.support.host.polling import eventually

PACKAGE = "oidc-provider@9.16.1"
SCRIPT = Path(__file__).with_name("issuer.mjs")


@dataclass(frozen=True)
class IssuerServer:
    """``authority``: the file with its certificate, which signs itself."""

    url: str
    authority: Path
    log: Path


@contextlib.contextmanager
def issuer(folder: Path, clients: list[Any], people: Mapping[str, Any]) -> Iterator[IssuerServer]:
    """Run an issuer. ``people`` maps names to claims. Tokens of the client ``hasty`` last only seconds.

    Skips the test without Node.js and npm.
    """
    modules = from_npm(PACKAGE)
    host = own_address()
    port = free_port(host)
    certificate, key = _certificate(folder, host)
    settings = {"host": host, "port": port, "certificate": str(certificate), "key": str(key)}
    (folder / "issuer.json").write_text(json.dumps({**settings, "clients": clients, "people": people}))
    log = folder / "issuer.log"
    with log.open("w") as output:
        command = ["node", str(SCRIPT), str(modules), str(folder / "issuer.json")]
        process = subprocess.Popen(command, stdout=output, stderr=output)
    try:
        eventually(lambda: "ready" in log.read_text() or process.poll() is not None, "the issuer is ready")
        assert process.poll() is None, log.read_text()
        yield IssuerServer(f"https://{host}:{port}", certificate, log)
    finally:
        process.kill()
        process.wait()


def _certificate(folder: Path, host: str) -> tuple[Path, Path]:
    certificate, key = folder / "issuer.crt", folder / "issuer.key"
    command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=issuer"]
    command += ["-addext", f"subjectAltName=IP:{host}", "-keyout", str(key), "-out", str(certificate)]
    subprocess.run(command, check=True, capture_output=True)
    return certificate, key
