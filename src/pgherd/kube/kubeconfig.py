"""Kubeconfig lookup, and a fast parser for simple contexts.

Importing the official client (:mod:`pgherd.kube.credentials`) takes longer than running a short command. A context
with only a server, CA, client certificate, token or impersonation is therefore parsed here. Everything else is left to
the official client: exec plugins, OIDC, proxies, merged files, service accounts and invalid files.

Like kubectl, neither client sends a token over a network without TLS. Unlike kubectl, both send it to a loopback
address, where localkube listens.
"""

from __future__ import annotations

import base64
import os
import ssl
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from pgherd.errors import PgherdError
from pgherd.kube import impersonation
from pgherd.kube.impersonation import Impersonated, impersonated_by
from pgherd.plain_http import Origin

_CLUSTER = {"server", "certificate-authority", "certificate-authority-data", "extensions"}
_USER = {"token", "tokenFile", "client-certificate", "client-certificate-data", "client-key", "client-key-data"}
_CONTEXT = {"cluster", "user", "namespace", "extensions"}
_PROXIES = {"http_proxy", "https_proxy", "all_proxy"}


@dataclass(frozen=True)
class Access:
    """Server address and credentials. ``token`` is the token itself, or its file."""

    server: str
    namespace: str
    token: str | Path = field(default="", repr=False)
    tls: ssl.SSLContext | None = field(default=None, repr=False)
    impersonated: Impersonated | None = None

    @property
    def authorization(self) -> str:
        """The header's value, or ''. A file is read each time, because its token is rotated. Raises OSError."""
        token = self.token.read_text() if isinstance(self.token, Path) else self.token
        return f"Bearer {token.strip()}" if token else ""


def kubeconfig_path(given: str | Path | None) -> str | None:
    """Return the given path, ``$KUBECONFIG`` (possibly a list) or ``~/.kube/config``; None if there is none.

    Raises :class:`PgherdError` if an explicitly named file does not exist.
    """
    if given is not None and not Path(given).expanduser().is_file():
        raise PgherdError(f"kubeconfig {given}: no such file")
    if given is not None:
        return str(Path(given).expanduser())
    if os.environ.get("KUBECONFIG"):
        paths = os.environ["KUBECONFIG"]
        if not any(Path(path).expanduser().is_file() for path in paths.split(os.pathsep) if path):
            raise PgherdError(f"kubeconfig {paths} (from KUBECONFIG): no such file")
        return paths
    usual = Path.home() / ".kube/config"
    return str(usual) if usual.is_file() else None


def server_of(cluster: Mapping[str, Any]) -> tuple[str, Origin]:
    """Return the base URL of a ``cluster`` entry, with its scheme in lower case, and its server. Raises ValueError."""
    url = str(cluster.get("server") or "").strip()
    try:
        origin = Origin.of(url)
    except ValueError as error:
        raise ValueError(f"cluster.server: {error}. To fix: write https://HOST:PORT") from None
    scheme, _, rest = url.partition(":")
    return f"{scheme.lower()}:{rest.rstrip('/')}", origin


def plain_access(given: str | Path | None, context: str | None) -> Access | None:
    """Parse the selected context. Return None if it needs the official client."""
    path = kubeconfig_path(given)
    if path is None or os.pathsep in path or _PROXIES & {name.lower() for name, value in os.environ.items() if value}:
        return None
    try:
        content = yaml.load(Path(path).read_bytes(), getattr(yaml, "CSafeLoader", yaml.SafeLoader))
        chosen = _entry(content, "context", context or content["current-context"], _CONTEXT)
        cluster = _entry(content, "cluster", chosen["cluster"], _CLUSTER)
        user = _entry(content, "user", chosen["user"], _USER | impersonation.FIELDS)
        return _access(Path(path).parent, cluster, user, chosen.get("namespace") or "default")
    except (yaml.YAMLError, LookupError, TypeError, ValueError, AttributeError, OSError):
        return None


def _entry(content: Any, kind: str, name: str, known: set[str]) -> Mapping[str, Any]:
    """Return the named entry. Raises LookupError if it is missing or has keys outside ``known``."""
    entry: Mapping[str, Any] = [item[kind] for item in content[f"{kind}s"] if item["name"] == name][0]  # noqa: RUF015
    if {key for key, value in entry.items() if value} - known:
        raise LookupError(kind)
    return entry


def _access(directory: Path, cluster: Mapping[str, Any], user: Mapping[str, Any], namespace: str) -> Access:
    server, origin = server_of(cluster)
    token = (user.get("token") or "").strip()
    if not token and "tokenFile" in user:
        token = directory / user["tokenFile"]
        token.read_text()  # the official client explains an unreadable file
    tls = _tls(directory, cluster, user) if origin.has_tls else None
    return Access(server, namespace, token if origin.is_private else "", tls, impersonated_by(user))


def _tls(directory: Path, cluster: Mapping[str, Any], user: Mapping[str, Any]) -> ssl.SSLContext:
    authority = _content(directory, cluster, "certificate-authority")
    tls = ssl.create_default_context(cadata=authority.decode() if authority else None)
    # Certificates of many distributions lack the key identifiers that Python 3.13 demands; client-go never did.
    tls.verify_flags &= ~ssl.VERIFY_X509_STRICT
    certificate, key = _content(directory, user, "client-certificate"), _content(directory, user, "client-key")
    if certificate:
        with tempfile.NamedTemporaryFile() as file:  # only its owner may read it
            file.write(certificate + b"\n" + key)
            file.flush()
            tls.load_cert_chain(file.name)
    return tls


def _content(directory: Path, entry: Mapping[str, Any], name: str) -> bytes:
    if data := entry.get(f"{name}-data"):
        return base64.b64decode(data)
    return (directory / entry[name]).read_bytes() if name in entry else b""
