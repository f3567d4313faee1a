"""API server address and credentials, loaded by the official client.

The client supports kubeconfig files (contexts, merged files, certificates, token files, exec plugins, OIDC, proxies)
and a pod's service account. This module decides when to reload credentials: after a 401, and shortly before those from
an exec plugin expire. It also adds what the client lacks: impersonation, and the rules of
:mod:`pgherd.kube.kubeconfig` for the address.
"""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import yaml

from pgarchive.network import proxy_for
from pgherd.errors import PgherdError
from pgherd.kube import official
from pgherd.kube.exec_plugin import ask_plugin
from pgherd.kube.impersonation import Impersonated, impersonated_by
from pgherd.kube.kubeconfig import kubeconfig_path, server_of
from pgherd.kube.official import ApiClient, Configuration, kube_config

logger = logging.getLogger(__name__)

ACCOUNT_NAMESPACE = Path("/var/run/secrets/kubernetes.io/serviceaccount/namespace")
_EARLY = timedelta(seconds=60)
_UNUSABLE = (official.ConfigException, yaml.YAMLError, OSError, ValueError, KeyError, TypeError, AttributeError)


class _Loader(kube_config.KubeConfigLoader):
    """The official loader with our check of the address, and our way to run a plugin."""

    _user: Any
    _cluster: Any

    @property
    def impersonated(self) -> Impersonated | None:
        """Raises ValueError."""
        return impersonated_by(self._user.value) if self._user else None

    async def load_and_set(self, client_configuration: Configuration) -> None:
        """Raises ValueError for an address without a scheme or a host."""
        self._cluster.value["server"], origin = server_of(self._cluster.value)
        await super().load_and_set(client_configuration)  # type: ignore[no-untyped-call]
        if not origin.is_private:
            client_configuration.api_key.clear()

    async def load_from_exec_plugin(self) -> bool:
        """Return False if the plugin fails. Earlier credentials then stay in use."""
        directory = Path(self._cluster.path or "").parent
        try:
            status = await ask_plugin(self._user["exec"].value, self._cluster.value, directory)
            self._take(status)
        except (PgherdError, *_UNUSABLE) as error:
            logger.error("%s", error)
            return False
        return True

    def _take(self, status: Mapping[str, Any]) -> None:
        if "token" not in status:
            self.cert_file = _as_file(status, "clientCertificateData")
            self.key_file = _as_file(status, "clientKeyData")
            return
        self.token = f"Bearer {status['token']}"
        if expiry := status.get("expirationTimestamp"):
            self.exec_plugin_expiry = datetime.fromisoformat(expiry).astimezone(UTC)


def _as_file(status: Mapping[str, Any], key: str) -> Any:
    """Write the value to a private file, which is deleted at exit."""
    content: Any = kube_config.FileOrData(status, None, key, base64_file_content=False)  # type: ignore[no-untyped-call]
    return content.as_file()


class Credentials:
    """Renewable client configuration. ``namespace`` is the default namespace of the context or the pod."""

    def __init__(self, configuration: Configuration, loader: Any, namespace: str) -> None:
        self.configuration = configuration
        self.namespace = namespace
        self.impersonated: Impersonated | None = loader.impersonated if loader else None
        self._loader = loader
        self._renewing = asyncio.Lock()

    @property
    def server(self) -> str:
        """Base URL of the API server."""
        return str(self.configuration.host)

    @property
    def in_pod(self) -> bool:
        """True if the credentials come from the pod's service account, not from a kubeconfig."""
        return self._loader is None

    async def authorization(self) -> str:
        """Return the Authorization header, or ``""`` if only a client certificate is used."""
        expiry = getattr(self._loader, "exec_plugin_expiry", None)
        if isinstance(expiry, datetime) and datetime.now(UTC) > expiry - _EARLY:
            await self._load()
        token = await self.configuration.get_api_key_with_prefix("BearerToken")
        return str(token).strip() if token else ""

    async def renew(self, api: ApiClient, refused: str) -> bool:
        """Reload the credentials after the header ``refused`` got a 401. Return True if they changed."""
        async with self._renewing:
            if self._loader is None or await self.authorization() != refused:
                return self._loader is not None
            certificate = self.configuration.cert_file
            await self._load()
            if self.configuration.cert_file != certificate and self.configuration.cert_file:
                api.rest_client.ssl_context.load_cert_chain(self.configuration.cert_file, self.configuration.key_file)
                return True
            return await self.authorization() != refused

    async def _load(self) -> None:
        if hasattr(self._loader, "exec_plugin_expiry"):
            del self._loader.exec_plugin_expiry
        await self._loader.load_and_set(self.configuration)


async def load(kubeconfig: str | Path | None = None, context: str | None = None) -> Credentials:
    """Load credentials: the given file, ``$KUBECONFIG``, ``~/.kube/config``, else the pod's service account.

    Raises :class:`PgherdError` if there are no usable credentials.
    """
    configuration = Configuration()
    # Certificates of many distributions lack the key identifiers that Python 3.13 demands; client-go never did.
    configuration.disable_strict_ssl_verification = True
    path = kubeconfig_path(kubeconfig)
    if path is None and "KUBERNETES_SERVICE_HOST" not in os.environ:
        raise PgherdError("no kubeconfig found; set KUBECONFIG or pass --kubeconfig, or start locally with: pgherd up")
    try:
        if path is None:
            official.load_incluster_config(configuration)  # type: ignore[no-untyped-call]
            loader, namespace = None, _account_namespace()
        else:
            merged = kube_config.KubeConfigMerger(path).config  # type: ignore[no-untyped-call]
            loader = _Loader(merged, context, config_base_path=None)  # type: ignore[no-untyped-call]
            await loader.load_and_set(configuration)
            namespace = loader.current_context["context"].get("namespace") or "default"
        credentials = Credentials(configuration, loader, namespace)
    except _UNUSABLE as error:
        raise PgherdError(f"{path or 'service account of this pod'}: cannot be used: {error}") from None
    _check_exec_plugin(loader, configuration, path)
    # aiohttp's trust_env would read the environment and ~/.netrc for each request.
    configuration.proxy = configuration.proxy or proxy_for(configuration.host)
    return credentials


def _account_namespace() -> str:
    return ACCOUNT_NAMESPACE.read_text().strip() if ACCOUNT_NAMESPACE.is_file() else "default"


def _check_exec_plugin(loader: Any, configuration: Configuration, path: str | None) -> None:
    """Raise if an exec plugin failed. The loader only logs this, and every request would then fail."""
    user = getattr(loader, "_user", None)
    if user and "exec" in user and not hasattr(loader, "token") and not configuration.cert_file:
        command = user["exec"]["command"]
        raise PgherdError(f"kubeconfig {path}: the exec plugin {command!r} gave no credentials; run it to see why")
