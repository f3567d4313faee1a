"""Runs a kubeconfig's credential plugin as kubectl does. Its standard error stays visible, for a login's prompt."""

from __future__ import annotations

import asyncio
import base64
import json
import os
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from pgherd.errors import PgherdError
from pgherd.kube.kubeconfig import Entry

_SHARED = ("server", "tls-server-name", "insecure-skip-tls-verify", "proxy-url", "disable-compression")
_EXTENSION = "client.authentication.k8s.io/exec"
_MODES = ("Never", "IfAvailable", "Always")


@dataclass(frozen=True)
class Plugin:
    """A user's ``exec`` entry, and the ``cluster`` that it logs in to."""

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
