"""The ways in which a kubeconfig's ``user`` logs in, with kubectl's precedence.

A token or a password comes first, then an ``auth-provider``. A client certificate accompanies each of them. A
credential plugin runs only if the user has none of these.
"""

from __future__ import annotations

import asyncio
import base64
import json
import os
import ssl
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any

from pgherd.errors import PgherdError
from pgherd.kube.api_server import load_certificate
from pgherd.kube.kubeconfig import Context, Entry
from pgjobs.values import parse_time

FILES_LAST = timedelta(minutes=2)
"""Time after which a token's file counts as outdated, because such files are rotated."""

_SHARED = ("server", "tls-server-name", "insecure-skip-tls-verify", "proxy-url", "disable-compression")
_EXTENSION = "client.authentication.k8s.io/exec"
_MODES = ("Never", "IfAvailable", "Always")


@dataclass(frozen=True)
class Plugin:
    """A user's ``exec`` entry, and the ``cluster`` that it logs in to.

    It runs the credential plugin as kubectl does. Its standard error stays visible, for a login's prompt.
    """

    entry: Entry
    cluster: Entry

    async def ask(self) -> Entry:
        """Return the status of the plugin's ``ExecCredential``. Raises PgherdError, which never quotes its output."""
        output = await self._run()
        try:
            status = dict(json.loads(output)["status"])
        except (ValueError, KeyError, TypeError):
            raise self._failure("its output is no ExecCredential") from None
        return Entry(self.entry.file, f"the output of {self._command!r}: status", status)

    async def _run(self) -> bytes:
        is_interactive = self._is_interactive()
        variables = {one.text("name"): one.text("value") for one in self.entry.entries("env")}
        try:
            process = await asyncio.create_subprocess_exec(
                self._command,
                *self.entry.texts("args"),
                env={**os.environ, **variables, "KUBERNETES_EXEC_INFO": self._request(is_interactive)},
                stdin=None if is_interactive else asyncio.subprocess.DEVNULL,
                stdout=asyncio.subprocess.PIPE,
            )
        except FileNotFoundError:
            hint = " ".join(self.entry.text("installHint").split())
            raise self._failure("it is not installed", hint or "install it, or correct its path") from None
        except (OSError, ValueError) as error:
            raise self._failure(f"it does not start: {getattr(error, 'strerror', error)}") from None
        try:
            output, _ = await process.communicate()
        except asyncio.CancelledError:
            with suppress(ProcessLookupError):
                process.kill()
            raise
        if process.returncode:
            raise self._failure(f"it exited with {process.returncode}")
        return output

    @property
    def _command(self) -> str:
        """A name is looked up in ``$PATH``. A relative path starts at the kubeconfig."""
        command = self.entry.text("command")
        if not command:
            raise self.entry.error("command", "is missing", "name the plugin's program")
        return str(self.entry.path("command")) if os.sep in command else command

    def _is_interactive(self) -> bool:
        mode = self.entry.text("interactiveMode") or "IfAvailable"
        if mode not in _MODES:
            raise self.entry.error("interactiveMode", "is unknown", f"write one of {', '.join(_MODES)}")
        if mode == "Always" and not os.isatty(0):
            fix = "run the command on a terminal, or write IfAvailable"
            raise self.entry.error("interactiveMode", "is Always, but standard input is no terminal", fix)
        return mode != "Never" and os.isatty(0)

    def _request(self, is_interactive: bool) -> str:
        if not self.entry.has("apiVersion"):
            raise self.entry.error("apiVersion", "is missing", "write client.authentication.k8s.io/v1")
        spec: dict[str, Any] = {"interactive": is_interactive}
        if self.entry.flag("provideClusterInfo"):
            spec["cluster"] = self._cluster_info()
        return json.dumps({"apiVersion": self.entry.text("apiVersion"), "kind": "ExecCredential", "spec": spec})

    def _cluster_info(self) -> dict[str, Any]:
        info = {key: value for key in _SHARED if (value := self.cluster.values.get(key))}
        if authority := self.cluster.content("certificate-authority"):
            info["certificate-authority-data"] = base64.b64encode(authority).decode()
        extensions = {one.text("name"): one.values.get("extension") for one in self.cluster.entries("extensions")}
        return info | {"config": extensions.get(_EXTENSION)}

    def _failure(self, reason: str, fix: str = "run it to see why") -> PgherdError:
        return self.entry.error("command", f"the plugin {self._command!r} gave no credentials: {reason}", fix)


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
