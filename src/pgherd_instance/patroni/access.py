"""Requires a password for changes through Patroni's REST API. Reading needs none.

The password is derived from the superuser's, so the operator knows it (``src/pgherd/patroni/login.py``). patronictl
reads it from the configuration file. Any process in the pod could do the same, so requests from inside the pod need no
password, and scripts that call ``localhost:8008`` keep working.
"""

from __future__ import annotations

import hashlib
import hmac
from typing import Any

USER = "pgherd"
PURPOSE = b"Patroni's REST API"


def login(superuser_password: str) -> dict[str, str]:
    """Return the section ``restapi.authentication`` of Patroni's configuration."""
    digest = hmac.new(superuser_password.encode(), PURPOSE, hashlib.sha256).hexdigest()
    return {"username": USER, "password": digest}


def install() -> None:
    """Patch Patroni before it starts."""
    from patroni.api import RestApiServer

    check = RestApiServer.check_access

    def with_own_pod(self: Any, request: Any, **options: Any) -> Any:
        return _is_from_here(request) or check(self, request, **options)

    RestApiServer.check_access = with_own_pod


def _is_from_here(request: Any) -> bool:
    """Return True if both ends have the same address, which is only possible inside the pod."""
    return bool(request.client_address[0] == request.request.getsockname()[0])
