"""A kubeconfig's ``auth-provider``, which preceded credential plugins.

A refreshed token stays in memory, because pgherd never writes the kubeconfig. The official client refreshes only the
token of ``gcp``: with ``oidc``, it fails for an issuer with its own CA.
"""

from __future__ import annotations

import base64
import json
import ssl
import time
from collections.abc import Awaitable, Callable
from typing import Any

from pgarchive.system.network import proxy_for, trust
from pgherd.http_library import aiohttp
from pgherd.kube.kubeconfig import Entry
from pgherd.kube.official import Configuration

# isort: split
# It must follow ``official``. It is not in that module because it imports pydantic, which few commands need.
from kubernetes.aio.config import ConfigException, kube_config

EARLY = 10
"""Seconds before its end at which an ID token counts as expired, as for kubectl."""
ANSWER_WITHIN = aiohttp.ClientTimeout(total=30)
_FAILURES = (ConfigException, aiohttp.ClientError, OSError, ValueError, LookupError, TypeError)


def token_source(provider: Entry) -> Callable[[], Awaitable[str]]:
    """Return a function that gives the token, and refreshes an expired one first. Both raise PgherdError."""
    name, config = provider.text("name"), provider.entry("config")
    if name not in ("oidc", "gcp"):
        raise provider.error("name", "is neither oidc nor gcp", "use a credential plugin in user.exec")
    source = _Oidc(config) if name == "oidc" else _Gcp(config)

    async def token() -> str:
        try:
            return await source.token()
        except _FAILURES as error:
            raise provider.error("config", f"gives no token: {str(error) or 'no answer'}", "log in again") from None

    return token


class _Oidc:
    def __init__(self, config: Entry) -> None:
        self._config = config
        self._token, self._refresh_token = config.text("id-token"), config.text("refresh-token")

    async def token(self) -> str:
        if not self._token or _expiry(self._token) < time.time() + EARLY:
            await self._refresh()
        return self._token

    async def _refresh(self) -> None:
        config = self._config
        if not self._refresh_token:
            raise config.error("refresh-token", "is missing, and there is no valid id-token", "log in again")
        form = {"grant_type": "refresh_token", "refresh_token": self._refresh_token}
        client = {"client_id": config.text("client-id"), "client_secret": config.text("client-secret")}
        login = base64.b64encode(":".join(client.values()).encode()).decode()
        issuer = config.text("idp-issuer-url").rstrip("/")
        endpoint = (await self._ask("GET", f"{issuer}/.well-known/openid-configuration"))["token_endpoint"]
        try:
            answer = await self._ask("POST", endpoint, data=form, headers={"Authorization": f"Basic {login}"})
        except aiohttp.ClientResponseError:  # like kubectl, try the other way to name a client
            answer = await self._ask("POST", endpoint, data=form | {key: one for key, one in client.items() if one})
        self._token, self._refresh_token = answer["id_token"], answer.get("refresh_token") or self._refresh_token

    async def _ask(self, method: str, url: str, **options: Any) -> Any:
        authority = self._config.content("idp-certificate-authority").decode("ascii", "ignore")
        tls = trust(ssl.create_default_context(cadata=authority or None))
        async with (
            aiohttp.ClientSession(timeout=ANSWER_WITHIN, raise_for_status=True) as session,
            session.request(method, url, ssl=tls, proxy=proxy_for(url), **options) as response,
        ):
            return await response.json(content_type=None)


def _expiry(token: str) -> float:
    """Return the Unix time at which a JWT ends. Raises ValueError or LookupError."""
    claims = dict(json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "==")))
    return float(claims.get("exp", "inf"))


class _Gcp:
    def __init__(self, config: Entry) -> None:
        entries = {
            "cluster": {},
            "user": {"auth-provider": {"name": "gcp", "config": dict(config.values)}},
            "context": {"cluster": "only", "user": "only"},
        }
        document = {f"{kind}s": [{"name": "only", kind: entry}] for kind, entry in entries.items()}
        self._loader = kube_config.KubeConfigLoader(document, "only")  # type: ignore[no-untyped-call]

    async def token(self) -> str:
        configuration = Configuration()
        await self._loader.load_and_set(configuration)  # type: ignore[no-untyped-call]
        return configuration.api_key["BearerToken"].removeprefix("Bearer ")
