"""The ways in which a kubeconfig's ``user`` logs in, with kubectl's precedence.

A token or a password comes first, then an ``auth-provider``. A client certificate accompanies each of them. A
credential plugin runs only if the user has none of these.
"""

from __future__ import annotations

import base64
import ssl
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import partial

from pgherd.errors import PgherdError
from pgherd.kube.api_server import load_certificate
from pgherd.kube.exec_plugin import Plugin
from pgherd.kube.kubeconfig import Context, Entry
from pgjobs.values import parse_time

FILES_LAST = timedelta(minutes=2)
"""Time after which a token's file counts as outdated, because such files are rotated."""


@dataclass(frozen=True)
class Grant:
    """The result of a login. ``authorization`` is the header's value, and ``certificate`` includes its key."""

    authorization: str = field(default="", repr=False)
    certificate: bytes = field(default=b"", repr=False)
    expires: datetime | None = None


Login = Callable[[], Awaitable[Grant]]
"""Logs in again with each call. Raises :class:`PgherdError`."""


async def anonymous() -> Grant:
    return Grant()


def login_of(context: Context) -> Login:
    """Choose the user's login. Raises :class:`PgherdError`."""
    user = context.user
    if any(map(user.has, ("token", "tokenFile", "username"))):
        return partial(_from_kubeconfig, user)
    if user.has("auth-provider"):
        from pgherd.kube.auth_provider import token_source  # it imports the official client

        return partial(_from_provider, token_source(user.entry("auth-provider")), user)
    if user.has("exec") and not _certificate(user):
        return partial(_from_plugin, Plugin(user.entry("exec"), context.cluster))
    return partial(_from_kubeconfig, user)


async def _from_kubeconfig(user: Entry) -> Grant:
    expires = datetime.now(UTC) + FILES_LAST if user.has("tokenFile") else None
    return Grant(_authorization(user), _certificate(user), expires)


async def _from_provider(token: Callable[[], Awaitable[str]], user: Entry) -> Grant:
    return Grant(_bearer(user, "auth-provider", await token()), _certificate(user))


async def _from_plugin(plugin: Plugin) -> Grant:
    status = await plugin.ask()
    certificate, key = status.text("clientCertificateData"), status.text("clientKeyData")
    if not (status.has("token") or certificate):
        raise status.error("token", "is missing, and so is a certificate", "run the plugin to see why")
    expiry = status.text("expirationTimestamp")
    expires = parse_time(expiry)
    if expiry and expires is None:
        raise status.error("expirationTimestamp", "is no time of RFC 3339", "update the plugin")
    pair = _pair(status, "clientCertificateData", certificate.encode(), key.encode())
    return Grant(_bearer(status, "token", status.text("token")), pair, expires)


def _authorization(user: Entry) -> str:
    if user.has("tokenFile"):
        try:
            return _bearer(user, "tokenFile", _token_in_file(user))
        except PgherdError:
            if not user.has("token"):
                raise
    if user.has("token"):
        return _bearer(user, "token", user.text("token"))
    if user.has("username"):
        return "Basic " + base64.b64encode(f"{user.text('username')}:{user.text('password')}".encode()).decode()
    return ""


def _token_in_file(user: Entry) -> str:
    token = user.read("tokenFile").decode("utf-8", "replace").strip()
    if not token:
        raise user.error("tokenFile", f"{user.path('tokenFile')} is empty", "write the token into it")
    return token


def _bearer(entry: Entry, key: str, token: str) -> str:
    token = token.strip()
    if not token.isprintable():
        raise entry.error(key, "the token is not one line of text", "remove its line breaks")
    return f"Bearer {token}" if token else ""


def _certificate(user: Entry) -> bytes:
    certificate = user.content("client-certificate")
    return _pair(user, "client-certificate", certificate, user.content("client-key")) if certificate else b""


def _pair(entry: Entry, name: str, certificate: bytes, key: bytes) -> bytes:
    """Join a certificate and its key, and check that they belong together."""
    if not certificate:
        return b""
    pair = certificate + b"\n" + key
    try:
        load_certificate(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), pair)
    except ssl.SSLError:
        raise entry.error(name, "is invalid, or lacks its key", "give a certificate and its key as PEM") from None
    return pair
