"""Creates keys and certificates with ``openssl``.

Invariant: a key never reaches a disk or a log. It is read from a pipe, held as :class:`~pgherd.facts.secret.Secret`,
and passed to libraries through in-memory files. Only Linux has those, so other systems use a pipe.
"""

from __future__ import annotations

import asyncio
import os
import re
import tempfile
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from datetime import timedelta
from ipaddress import ip_address

from pgherd.errors import LocalError
from pgherd.facts.secret import Secret

LONGEST_NAME = 64
"""Characters that the common name of a certificate may have (RFC 5280, upper bounds)."""
AUTHORITY = {"basicConstraints": "critical,CA:TRUE,pathlen:0", "keyUsage": "critical,keyCertSign,cRLSign"}
"""Extensions of a certificate that signs others."""
CLIENT = {"basicConstraints": "critical,CA:FALSE", "extendedKeyUsage": "clientAuth"}
"""Extensions of a role's certificate. It cannot pose as a server."""
_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----.+?-----END CERTIFICATE-----\n", re.DOTALL)
_REQUEST = re.compile(r"-----BEGIN CERTIFICATE REQUEST-----.+?-----END CERTIFICATE REQUEST-----\n", re.DOTALL)
_KEY = re.compile(r"-----BEGIN ([A-Z ]*)PRIVATE KEY-----.+?-----END \1PRIVATE KEY-----\n", re.DOTALL)


@dataclass(frozen=True)
class Pair:
    """Texts in PEM form."""

    certificate: str
    key: Secret = field(repr=False)


def server_extensions(hosts: Sequence[str]) -> dict[str, str]:
    """Return the extensions of a server certificate for these names or addresses."""
    names = ",".join(f"{'IP' if _is_address(host) else 'DNS'}:{host}" for host in hosts)
    return {"subjectAltName": names, "extendedKeyUsage": "serverAuth"}


async def make_pair(name: str, extensions: Mapping[str, str], valid: timedelta, authority: Pair | None = None) -> Pair:
    """A new elliptic curve pair (P-256) for ``name``. Without an ``authority`` the certificate signs itself.

    Raises LocalError when ``openssl`` is missing or fails.
    """
    settings = ["[req]", "distinguished_name=name", "x509_extensions=extensions", "prompt=no"]
    settings += ["[name]", f"CN={name[:LONGEST_NAME]}", "[extensions]"]
    # The old and new CA may have the same name, so key identifiers distinguish them.
    settings += ["subjectKeyIdentifier=hash", "authorityKeyIdentifier=keyid:always"]
    settings += [f"{extension}={value}" for extension, value in extensions.items()]
    inputs = {"-CA": authority.certificate, "-CAkey": authority.key.reveal()} if authority else {}
    certificate, key = await _run(["-x509", "-days", str(valid.days)], settings, inputs, _CERTIFICATE)
    return Pair(certificate, key)


async def make_request(description: str) -> str:
    """Return a certificate request (PEM) whose subject is one line of ASCII without quotes. Its key is discarded.

    Raises LocalError when ``openssl`` is missing or fails.
    """
    settings = ["[req]", "distinguished_name=name", "prompt=no", "string_mask=utf8only"]
    settings += ["[name]", f"description='{description}'"]  # a common name would be too short
    request, _ = await _run(["-new"], settings, {}, _REQUEST)
    return request


async def _run(
    options: Sequence[str], settings: Sequence[str], inputs: Mapping[str, str], result: re.Pattern[str]
) -> tuple[str, Secret]:
    """Run ``openssl req`` with a new key. Return the ``result`` in its output, and the key."""
    command = ["openssl", "req", *options, "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]
    command += ["-keyout", "-", "-out", "-"]
    inputs = {"-config": "\n".join([*settings, ""]), **inputs}
    pipe = asyncio.subprocess.PIPE
    with ExitStack() as files:
        descriptors = [files.enter_context(_in_memory(text)) for text in inputs.values()]
        for option, descriptor in zip(inputs, descriptors, strict=True):
            command += [option, _path(descriptor)]
        try:
            process = await asyncio.create_subprocess_exec(*command, stdout=pipe, stderr=pipe, pass_fds=descriptors)
        except FileNotFoundError:
            raise LocalError("cannot create a certificate: install openssl where pgherd runs") from None
        output, complaint = await process.communicate()
    text = output.decode()
    made, key = result.search(text), _KEY.search(text)
    if process.returncode or made is None or key is None:
        raise LocalError(f"openssl failed to create a certificate: {complaint.decode().strip()[-200:]}")
    return made[0], Secret(key[0])


@contextmanager
def file_in_memory(text: str) -> Iterator[str]:
    """Yield the path of an in-memory file with this text. It may be readable only once."""
    with _in_memory(text) as descriptor:
        yield _path(descriptor)


@contextmanager
def public_file(text: str) -> Iterator[str]:
    """Yield the path of a file that can be read repeatedly. It may be on a disk, so the text must hold no key."""
    if _has_memory_files():  # a pod may have no writable disk
        with file_in_memory(text) as path:
            yield path
    else:
        with tempfile.NamedTemporaryFile() as file:
            file.write(text.encode())
            file.flush()
            yield file.name


def _has_memory_files() -> bool:
    return hasattr(os, "memfd_create")


def _in_memory(text: str) -> AbstractContextManager[int]:
    return _memory_file(text) if _has_memory_files() else _pipe(text)


@contextmanager
def _memory_file(text: str) -> Iterator[int]:
    descriptor = os.memfd_create("pgherd")
    try:
        os.write(descriptor, text.encode())
        yield descriptor
    finally:
        os.close(descriptor)


@contextmanager
def _pipe(text: str) -> Iterator[int]:
    """Yield the reading end of a pipe. A thread writes the text, which may exceed the pipe's buffer."""
    reading, writing = os.pipe()

    def write() -> None:
        with suppress(BrokenPipeError), open(writing, "wb") as pipe:
            pipe.write(text.encode())

    try:
        threading.Thread(target=write, daemon=True).start()
        yield reading
    finally:
        os.close(reading)


def _path(descriptor: int) -> str:
    return f"/proc/self/fd/{descriptor}" if _has_memory_files() else f"/dev/fd/{descriptor}"


def _is_address(host: str) -> bool:
    try:
        return bool(ip_address(host))
    except ValueError:
        return False
