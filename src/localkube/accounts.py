"""Authentication by bearer token or by the peer's Unix user.

kubectl sends no token over plain HTTP. A connection without a token therefore counts as the administrator if
``/proc/net/tcp`` shows that it belongs to root or to the user that runs localkube. Other users need a token.

A service account token is ``lk.PAYLOAD.SIGNATURE`` (HMAC-SHA256 with the cluster's key), so tokens need no storage and
survive restarts. The administrator's token and the key are files with mode 0600 in the home. RBAC is not enforced.

Those two users could read the token's file anyway.
"""

from __future__ import annotations

import base64
import hmac
import json
import secrets
import socket
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from localkube import whole_files

ADMINISTRATOR = "kubernetes-admin"


@dataclass(frozen=True)
class Accounts:
    admin: str = field(repr=False)
    key: str = field(repr=False)

    @classmethod
    def load(cls, home: Path) -> Accounts:
        return cls(_secret(home / "admin.token"), _secret(home / "signing.key"))

    def issue(self, namespace: str, name: str, seconds: int, pod: str = "") -> str:
        """Issue a service account token, optionally bound to ``pod``."""
        subject = f"system:serviceaccount:{namespace}:{name}"
        payload = _encode(json.dumps({"sub": subject, "exp": int(time.time()) + seconds, "pod": pod}).encode())
        return f"lk.{payload}.{self._sign(payload)}"

    def user(self, token: str) -> str:
        """The user of a valid token; empty for any other."""
        if hmac.compare_digest(token.encode(), self.admin.encode()):
            return ADMINISTRATOR
        claims = self._claims(token)
        return str(claims["sub"]) if claims and claims["exp"] > time.time() else ""

    def pod(self, token: str) -> str:
        """The name of the pod that a token was made for; empty for any other."""
        return str(self._claims(token).get("pod", ""))

    def _claims(self, token: str) -> dict[str, Any]:
        mark, _, rest = token.partition(".")
        payload, _, signature = rest.partition(".")
        if mark != "lk" or not hmac.compare_digest(signature.encode(), self._sign(payload).encode()):
            return {}
        claims: dict[str, Any] = json.loads(base64.urlsafe_b64decode(payload + "=" * (-len(payload) % 4)))
        return claims

    def _sign(self, payload: str) -> str:
        return _encode(hmac.digest(self.key.encode(), payload.encode(), "sha256"))


def _encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def peer_uid(peer: tuple[str, int], here: tuple[str, int]) -> int | None:
    """The user id that owns the other end of a loopback connection; None when the kernel does not list it."""
    ends = tuple(f"{socket.inet_aton(host)[::-1].hex().upper()}:{port:04X}" for host, port in (peer, here))
    with open("/proc/net/tcp") as table:
        for line in table:
            fields = line.split()
            if (fields[1], fields[2]) == ends:
                return int(fields[7])
    return None


def _secret(path: Path) -> str:
    if not path.exists():
        whole_files.write(path, secrets.token_urlsafe(32), 0o600)
    return path.read_text()
