"""The server and the credentials of a kubeconfig or of a pod's service account, for both clients.

Credentials are renewed after a 401, and shortly before they expire. If that fails, the earlier ones stay in use.
"""

from __future__ import annotations

import asyncio
import logging
import os
import ssl
from datetime import UTC, datetime, timedelta
from pathlib import Path

from pgherd.errors import PgherdError
from pgherd.kube.api_server import ApiServer, api_server_of
from pgherd.kube.impersonation import Impersonated, impersonated_by
from pgherd.kube.kubeconfig import Context, Entry, kubeconfig_files, select_context
from pgherd.kube.logins import Grant, Login, anonymous, login_of

logger = logging.getLogger(__name__)

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
_EARLY = timedelta(seconds=60)


class Credentials:
    """``namespace`` is the default namespace. If ``in_pod``, the credentials are the pod's service account.

    ``tls`` is None without TLS. It is replaced when the client certificate changes, and connections must follow it.
    """

    def __init__(
        self,
        server: ApiServer,
        namespace: str,
        login: Login = anonymous,
        impersonated: Impersonated | None = None,
        *,
        in_pod: bool = False,
    ) -> None:
        self.server = server
        self.namespace = namespace
        self.impersonated = impersonated
        self.in_pod = in_pod
        self.tls: ssl.SSLContext | None = None
        self._login = login
        self._grant = Grant()
        self._due: datetime | None = None
        self._attempts = 0
        self._renewing = asyncio.Lock()

    @property
    def has_certificate(self) -> bool:
        return self.tls is not None and bool(self._grant.certificate)

    async def log_in(self) -> None:
        """Obtain new credentials. Raises :class:`PgherdError`."""
        grant = await self._login()
        if self.server.has_tls and (self.tls is None or grant.certificate != self._grant.certificate):
            self.tls = self.server.tls(grant.certificate)
        self._grant = grant
        # A plugin can return its cached token up to the last second, so a fixed margin would run it for each request.
        self._due = grant.expires and grant.expires - min(_EARLY, (grant.expires - datetime.now(UTC)) / 2)

    async def current(self) -> Grant:
        """Return the credentials for the next request."""
        if self._due is not None and datetime.now(UTC) >= self._due:
            await self._log_in_again()
        return self._grant

    async def renew(self, refused: Grant) -> bool:
        """Log in again after a 401 for ``refused``. Return True if there are other credentials now."""
        if self._grant is refused:
            await self._log_in_again()
        return (self._grant.authorization, self._grant.certificate) != (refused.authorization, refused.certificate)

    async def _log_in_again(self) -> None:
        """Concurrent requests share one attempt, because a plugin may open a browser."""
        attempts = self._attempts
        async with self._renewing:
            if self._attempts != attempts:
                return
            try:
                await self.log_in()
            except PgherdError as error:
                logger.error("%s", error)
            self._attempts += 1


async def load(kubeconfig: str | Path | None = None, context: str | None = None) -> Credentials:
    """Load credentials: the given file, ``$KUBECONFIG``, ``~/.kube/config``, else the pod's service account.

    Raises :class:`PgherdError` if there are no usable credentials.
    """
    files = kubeconfig_files(kubeconfig)
    selected = select_context(files, context) if files else _service_account()
    server, impersonated = api_server_of(selected.cluster), impersonated_by(selected.user)
    login = login_of(selected) if server.gets_credentials else anonymous
    credentials = Credentials(server, selected.namespace, login, impersonated, in_pod=not files)
    await credentials.log_in()
    return credentials


def _service_account() -> Context:
    host, port = os.environ.get("KUBERNETES_SERVICE_HOST"), os.environ.get("KUBERNETES_SERVICE_PORT")
    if host is None:
        raise PgherdError("no kubeconfig found; set KUBECONFIG or pass --kubeconfig, or start locally with: pgherd up")
    unusable = "service account of this pod: cannot be used"
    if not (host and port):
        raise PgherdError(f"{unusable}: KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set")
    token, authority, namespace = ACCOUNT / "token", ACCOUNT / "ca.crt", ACCOUNT / "namespace"
    if not token.is_file():
        raise PgherdError(f"{unusable}: {token} does not exist. To fix: set automountServiceAccountToken to true")
    url = f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}"
    return Context(
        Entry(ACCOUNT, "cluster", {"server": url, "certificate-authority": str(authority)}),
        Entry(ACCOUNT, "user", {"tokenFile": str(token)}),
        namespace.read_text().strip() if namespace.is_file() else "default",
    )
