"""Admission webhooks for real Kubernetes that change pods as OpenShift and service meshes do."""

from __future__ import annotations

import base64
import contextlib
import json
import socket
import ssl
import threading
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from typing import Any

from tests.support.kube.api_client import ApiRefusal, eventually, url_host
from tests.support.platform.kubernetes_platform import image
from tests.support.platform.platforms import Platform
from tests.support.stores.object_stores import make_certificates

ASSIGNED_ID = 1_000_680_000
SIDECAR = "mesh-proxy"
PATH = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations"
ADMITTED = "example.org/admitted"

Change = Callable[[dict[str, Any]], None]
"""Changes a pod's spec in place. Raises ValueError to refuse the pod."""


def restricted_v2(spec: dict[str, Any]) -> None:
    """Assign IDs, and refuse others, as OpenShift's default security context constraint does."""
    pod = spec.setdefault("securityContext", {})
    if pod.setdefault("fsGroup", ASSIGNED_ID) != ASSIGNED_ID:
        raise ValueError(f"fsGroup {pod['fsGroup']} is not an allowed group")
    pod.setdefault("seccompProfile", {"type": "RuntimeDefault"})
    for container in (*spec.get("initContainers", ()), *spec["containers"]):
        own = container.setdefault("securityContext", {})
        if own.setdefault("runAsUser", pod.get("runAsUser", ASSIGNED_ID)) != ASSIGNED_ID:
            raise ValueError(f"{container['name']}: runAsUser {own['runAsUser']} is not in the namespace's range")
        if own.get("privileged") or own.get("allowPrivilegeEscalation") or own.get("capabilities", {}).get("add"):
            raise ValueError(f"{container['name']}: privileges are not allowed")
        own |= {"runAsNonRoot": True, "allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}


def classic_sidecar(spec: dict[str, Any]) -> None:
    """Add a first container that never exits by itself, and that exits with an error when it is stopped."""
    command = ["tini", "--", "sh", "-c", "echo proxy is ready; exec sleep infinity"]
    spec["containers"].insert(0, {"name": SIDECAR, "image": image("pooler"), "command": command})


def _response(request: dict[str, Any], changes: tuple[Change, ...]) -> dict[str, Any]:
    pod = request["object"]
    try:
        for change in changes:
            change(pod["spec"])
    except ValueError as refusal:
        return {"uid": request["uid"], "allowed": False, "status": {"message": str(refusal)}}
    annotations = {**pod["metadata"].get("annotations", {}), ADMITTED: "true"}
    parts = {"/spec": pod["spec"], "/metadata/annotations": annotations}
    patch = json.dumps([{"op": "add", "path": path, "value": value} for path, value in parts.items()]).encode()
    return {"uid": request["uid"], "allowed": True, "patchType": "JSONPatch", "patch": base64.b64encode(patch).decode()}


def _server(where: Platform, changes: tuple[Change, ...]) -> ThreadingTCPServer:
    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            body = json.dumps({**review, "request": None, "response": _response(review["request"], changes)}).encode()
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            """Log nothing."""

    class Server(ThreadingTCPServer):
        address_family = socket.AF_INET6 if ":" in where.own_address else socket.AF_INET
        daemon_threads = True

    make_certificates(where.home, where.own_address)
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(where.home / "server.crt", where.home / "server.key")
    server = Server((where.own_address, 0), Handler)
    server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    return server


@contextlib.contextmanager
def admission(where: Platform, *changes: Change) -> Iterator[None]:
    """Apply the changes to every new pod of the platform's namespace, for the duration of the block."""
    name = where.api.namespace
    with _server(where, changes) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        webhook = {
            "name": "pods.example.org",
            "admissionReviewVersions": ["v1"],
            "sideEffects": "None",
            "timeoutSeconds": 30,
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}},
            "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
            "clientConfig": {
                "url": f"https://{url_host(where.own_address)}:{server.server_address[1]}",
                "caBundle": base64.b64encode((where.home / "authority.crt").read_bytes()).decode(),
            },
        }
        where.api.call("POST", PATH, {"metadata": {"name": name}, "webhooks": [webhook]})
        try:
            eventually(lambda: _is_called(where), "the API server calls the webhook")
            yield
        finally:
            where.api.call("DELETE", f"{PATH}/{name}")
            server.shutdown()


def _is_called(where: Platform) -> bool:
    pod = {"metadata": {"name": "trial"}, "spec": {"containers": [{"name": "trial", "image": image("pooler")}]}}
    with contextlib.suppress(ApiRefusal):
        return ADMITTED in where.api.call("POST", f"{where.core}/pods?dryRun=All", pod)["metadata"].get(
            "annotations", {}
        )
    return False
