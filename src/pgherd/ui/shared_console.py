"""The console that several people use, as the chart starts it. Its settings are environment variables.

Those of the Zalando UI keep their names: ``APP_URL``, ``SERVER_PORT``, ``READ_ONLY_MODE``, ``TARGET_NAMESPACE``.
"""

from __future__ import annotations

import asyncio
import json
import logging
import os
import socket
from collections.abc import Mapping
from dataclasses import dataclass
from urllib.parse import urlsplit

from pgherd.client.session import Session
from pgherd.errors import PgherdError
from pgherd.facts.secret import Secret
from pgherd.kube.client import Kube, connect
from pgherd.ui.access import Access
from pgherd.ui.application import application
from pgherd.ui.listener import listen
from pgherd.ui.sign_in.identities import Identities, Impersonation
from pgherd.ui.sign_in.issuer import Client, Issuer
from pgherd.ui.sign_in.middleware import SignIn
from pgherd.ui.web_server import run

ORDINARY_PORTS = {"http": 80, "https": 443}


@dataclass(frozen=True)
class SharedSettings:
    """Settings of a shared console.

    ``origin`` is its public URL. Empty ``namespaces`` means all. ``configuration`` names the operator's configuration
    as NAMESPACE/NAME or configmap/NAMESPACE/NAME. If it is set, the console reads it with its own permissions instead
    of the user's.
    """

    origin: str
    port: int
    namespaces: tuple[str, ...]
    writes: bool
    client: Client
    impersonation: Impersonation
    configuration: str = ""

    @classmethod
    def read(cls, environment: Mapping[str, str]) -> SharedSettings:
        """Raises PgherdError when one is missing or cannot be used."""

        def needed(name: str) -> str:
            if not environment.get(name):
                raise PgherdError(f"{name} is not set. A shared console requires it: see docs/console.md")
            return environment[name]

        secret = environment.get("OIDC_CLIENT_SECRET")
        client = Client(
            needed("OIDC_ISSUER"),
            needed("OIDC_CLIENT_ID"),
            Secret(secret) if secret else None,
            environment.get("OIDC_SCOPES") or Client.scopes,
            environment.get("OIDC_CA_FILE", ""),
        )
        impersonation = Impersonation(
            _names(environment, "IMPERSONATE_USERS"),
            _names(environment, "IMPERSONATE_GROUPS"),
            environment.get("OIDC_USERNAME_CLAIM") or Impersonation.claim,
        )
        watched = environment.get("TARGET_NAMESPACE", "").strip()
        namespaces = () if watched == "*" else tuple(filter(None, (name.strip() for name in watched.split(","))))
        writes = environment.get("READ_ONLY_MODE", "").lower() != "true"
        port = int(environment.get("SERVER_PORT") or 8081)
        configuration = environment.get("OPERATOR_CONFIGURATION", "")
        return cls(_origin(needed("APP_URL")), port, namespaces, writes, client, impersonation, configuration)

    @property
    def origins(self) -> Mapping[str, str]:
        """Return host → origin, for :class:`Access`."""
        return {self.origin.partition("://")[2]: self.origin}


def _names(environment: Mapping[str, str], name: str) -> frozenset[str]:
    """Parse a JSON list. Group names may contain any character, so no separator would do."""
    try:
        said = json.loads(environment.get(name) or "[]")
    except ValueError:
        said = None
    if not isinstance(said, list) or not all(isinstance(one, str) and one for one in said):
        raise PgherdError(f'{name}: write a JSON list of names, such as ["payments", "shop"]')
    return frozenset(said)


def _origin(address: str) -> str:
    """Normalise a URL to an origin: no path and no default port."""
    parts = urlsplit(address)
    if parts.scheme not in ORDINARY_PORTS or not parts.hostname or parts.path.strip("/") or parts.query:
        raise PgherdError(f"APP_URL: {address}: use the console's URL, such as https://pgherd.example.org")
    host = f"[{parts.hostname}]" if ":" in parts.hostname else parts.hostname
    port = parts.port if parts.port not in (None, ORDINARY_PORTS[parts.scheme]) else None
    return f"{parts.scheme}://{host}{f':{port}' if port else ''}"


def serve(kubeconfig: str | None, context: str | None) -> None:
    """Serve until interrupted. Raises PgherdError."""
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    logging.getLogger("httpx2").setLevel(logging.WARNING)
    settings = SharedSettings.read(os.environ)
    with listen("::" if socket.has_dualstack_ipv6() else "0.0.0.0", settings.port) as listener:
        asyncio.run(_serve(settings, listener, kubeconfig, context))


async def _serve(
    settings: SharedSettings, listener: socket.socket, kubeconfig: str | None, context: str | None
) -> None:
    kube = await connect(kubeconfig, context)
    try:
        _require_token(kube)
        identities = Identities(kube, settings.impersonation, writes=settings.writes)
        authenticator = SignIn(settings.origin, Issuer(settings.client), identities)
        own = Session(kube, kube.namespace, configuration=settings.configuration) if settings.configuration else None
        await run(Access(application(kube, settings.namespaces, own), settings.origins, authenticator), listener)
    finally:
        await kube.close()


def _require_token(kube: Kube) -> None:
    """Reject a client certificate: it is sent with every call and takes precedence over the user's token."""
    if kube.connection.credentials.has_certificate:
        raise PgherdError(
            "the console's kubeconfig has a client certificate, which would override every user's identity. To fix: "
            "use a kubeconfig with a ServiceAccount token"
        )
