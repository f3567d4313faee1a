"""Runs a kubeconfig's credential plugin as kubectl does.

The official client hides the plugin's standard error, where a login prints its device code. It also ignores
``provideClusterInfo``.
"""

from __future__ import annotations

import asyncio
import base64
import json
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from pgherd.errors import PgherdError

_SHARED = ("server", "tls-server-name", "insecure-skip-tls-verify", "certificate-authority-data", "proxy-url")
_EXTENSION = "client.authentication.k8s.io/exec"


async def ask_plugin(plugin: Mapping[str, Any], cluster: Mapping[str, Any], directory: Path) -> Mapping[str, Any]:
    """Return the status of the plugin's ``ExecCredential``. ``directory`` is that of the cluster's kubeconfig.

    Raises PgherdError, which never quotes the plugin's output.
    """
    is_interactive = plugin.get("interactiveMode") != "Never" and os.isatty(0)
    spec: dict[str, Any] = {"interactive": is_interactive}
    if plugin.get("provideClusterInfo"):
        spec["cluster"] = _cluster_info(cluster, directory)
    request = {"apiVersion": plugin["apiVersion"], "kind": "ExecCredential", "spec": spec}
    variables = {entry["name"]: entry["value"] for entry in plugin.get("env") or ()}
    failed = f"the exec plugin {plugin['command']!r} gave no credentials"
    try:
        process = await asyncio.create_subprocess_exec(
            plugin["command"],
            *(plugin.get("args") or ()),
            env={**os.environ, **variables, "KUBERNETES_EXEC_INFO": json.dumps(request)},
            stdin=None if is_interactive else asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
        )
    except OSError as error:
        raise PgherdError(f"{failed}: {error.strerror}") from None
    output, _ = await process.communicate()
    if process.returncode:
        raise PgherdError(f"{failed}: it exited with {process.returncode}")
    try:
        return dict(json.loads(output)["status"])
    except (ValueError, KeyError, TypeError):
        raise PgherdError(f"{failed}: its output is no ExecCredential") from None


def _cluster_info(cluster: Mapping[str, Any], directory: Path) -> dict[str, Any]:
    info = {key: cluster[key] for key in _SHARED if key in cluster}
    if "certificate-authority-data" not in info and (file := cluster.get("certificate-authority")):
        info["certificate-authority-data"] = base64.b64encode((directory / file).read_bytes()).decode()
    for entry in cluster.get("extensions") or ():
        if entry["name"] == _EXTENSION:
            info["config"] = entry["extension"]
    return info
