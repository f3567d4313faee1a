"""A kubeconfig's ``auth-provider``, which preceded credential plugins. The official client refreshes its token."""

from __future__ import annotations

import base64
from typing import Any

import aiohttp

from pgherd.kube.kubeconfig import Entry
from pgherd.kube.official import ConfigException, Configuration, kube_config

_NAMES = ("oidc", "gcp")
_AUTHORITY = "idp-certificate-authority"
_FAILURES = (ConfigException, aiohttp.ClientError, OSError, ValueError, LookupError, TypeError)


class AuthProvider:
    """Keeps a refreshed token in memory, and never writes the kubeconfig. Raises PgherdError."""

    def __init__(self, provider: Entry) -> None:
        if provider.text("name") not in _NAMES:
            raise provider.error("name", "is neither oidc nor gcp", "use a credential plugin in user.exec")
        config = provider.entry("config")
        values: dict[str, Any] = {"client-secret": "", **config.values}
        if authority := config.content(_AUTHORITY):
            values[f"{_AUTHORITY}-data"] = base64.b64encode(authority).decode()
        entries = {
            "cluster": {},
            "user": {"auth-provider": {"name": provider.text("name"), "config": values}},
            "context": {"cluster": "only", "user": "only"},
        }
        document = {f"{kind}s": [{"name": "only", kind: entry}] for kind, entry in entries.items()}
        self._provider = provider
        self._loader = kube_config.KubeConfigLoader(document, "only")  # type: ignore[no-untyped-call]

    async def token(self) -> str:
        """Return the token, after refreshing it if it has expired."""
        configuration = Configuration()
        try:
            await self._loader.load_and_set(configuration)  # type: ignore[no-untyped-call]
        except _FAILURES as error:
            raise self._provider.error("config", f"gives no token: {error}", "log in again") from None
        return configuration.api_key["BearerToken"].removeprefix("Bearer ")
