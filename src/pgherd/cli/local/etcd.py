"""The etcd of ``pgherd up --etcd``.

It requires a login, because whoever writes Patroni's configuration can run commands as the pods' user.
"""

from __future__ import annotations

import asyncio
import contextlib
import secrets
from typing import Any

import aiohttp

from localkube.node.etcd import CLIENT_PORT
from pgherd.cli.local.home import Home, LocalSettings
from pgherd.cli.local.processes import ETCD, last_line
from pgherd.errors import AlreadyExists, LocalError
from pgherd.facts.secret import Secret
from pgherd.kube.client import Kube
from pgherd.kube.resources import SECRETS

LOGIN = SECRETS.at("default", "etcd-login")
ADMINISTRATOR = "root"
"""etcd requires a user and a role of this name before it enforces logins."""
SERVED_WITHIN = 60.0


def options(settings: LocalSettings) -> dict[str, Any]:
    """The operator's options for this etcd."""
    return {"etcd_host": f"{settings.address}:{CLIENT_PORT}", "etcd_credentials_secret": LOGIN.name}


async def require_login(kube: Kube, home: Home, settings: LocalSettings) -> None:
    """Create the Secret and its user, and refuse other clients. Raises LocalError if etcd does not accept it."""
    login = {"username": ADMINISTRATOR, "password": secrets.token_urlsafe(24)}
    metadata = {"name": LOGIN.name, "namespace": LOGIN.namespace}
    with contextlib.suppress(AlreadyExists):
        await kube.create(SECRETS, {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": login})
    password = (await kube.get(LOGIN)).data["password"]
    url = f"http://{settings.address}:{CLIENT_PORT}"
    try:
        async with asyncio.timeout(SERVED_WITHIN), aiohttp.ClientSession(url) as etcd:
            while not await _set_up(etcd, password):  # noqa: ASYNC110 - no event tells
                await asyncio.sleep(0.2)
    except TimeoutError:
        log = home.log(ETCD)
        raise LocalError(f"etcd at {url} does not accept the login of {LOGIN}: {last_line(log)}. See {log}") from None


async def _set_up(etcd: aiohttp.ClientSession, password: Secret) -> bool:
    """Return True if the login works. etcd refuses each step that is already done."""
    user = {"name": ADMINISTRATOR, "password": password.reveal()}
    steps = {
        "user/add": user,
        "role/add": {"name": ADMINISTRATOR},
        "user/grant": {"user": ADMINISTRATOR, "role": ADMINISTRATOR},
        "enable": {},
        "authenticate": user,
    }
    try:
        for method, fields in steps.items():
            async with etcd.post(f"/v3/auth/{method}", json=fields) as answer:
                accepted = answer.ok
    except aiohttp.ClientError:
        return False
    return accepted
