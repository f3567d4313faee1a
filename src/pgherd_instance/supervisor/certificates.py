"""Certificates of the server and of Patroni's REST API (spec instance 1.10).

Certificates from the environment are written to files. An existing key, such as a mounted Secret, is kept. Otherwise
``openssl`` creates a self-signed certificate, so that even the first connection is encrypted.
"""

from __future__ import annotations

import subprocess
from pathlib import Path

from pgherd_instance.config.environment import Environment
from pgherd_instance.system import whole_files
from pgherd_instance.system.errors import ConfigurationError

VALID_DAYS = 3650


def provide(environment: Environment) -> None:
    """Write or create the files. Raises ConfigurationError if ``openssl`` is needed and is missing or fails."""
    tls, real = environment.tls, environment.paths.real
    for path, text in tls.contents.items():
        _write(real(path), text)
    key = real(tls.key)
    if not key.exists():
        create_self_signed(real(tls.certificate), key, environment.name)


def create_self_signed(certificate: Path, key: Path, common_name: str) -> None:
    """Create a P-256 certificate, valid for ten years. The key always has mode 0600, and appears last."""
    certificate.parent.mkdir(parents=True, exist_ok=True)
    aside, public = (file.with_name(f"{file.name}.new") for file in (key, certificate))
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]
    command += ["-days", str(VALID_DAYS), "-subj", f"/CN={common_name[:64]}"]
    command += ["-keyout", str(aside), "-out", str(public)]
    try:
        subprocess.run(command, check=True, capture_output=True, text=True, umask=0o077)
    except FileNotFoundError:
        raise ConfigurationError("openssl", "is not installed", "install it (apt-get install openssl)") from None
    except subprocess.CalledProcessError as error:
        raise ConfigurationError(
            "openssl", f"could not create a certificate: {error.stderr.strip()[-200:]}", "see above"
        ) from None
    try:
        public.replace(certificate)
        aside.replace(key)
    except OSError as error:
        raise ConfigurationError(str(certificate), f"cannot be written: {error}", "choose another path") from None


def files(environment: Environment) -> list[Path]:
    """Return the files whose change requires a reload."""
    tls = environment.tls
    paths = (tls.certificate, tls.key, tls.ca, tls.crl, tls.rest_certificate, tls.rest_key, tls.rest_ca)
    return [environment.paths.real(path) for path in paths if path]


def _write(file: Path, text: str) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    whole_files.replace(file, text if text.endswith("\n") else text + "\n")
