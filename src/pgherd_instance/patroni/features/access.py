"""Requires a password for changes through Patroni's REST API. Reading needs none.

The password is derived from the superuser's, so the operator knows it (``src/pgherd/patroni/login.py``). patronictl
reads it from the configuration file. Scripts in the pod that call ``localhost:8008`` need none. The pod's own address
proves nothing, because the proxy of a service mesh delivers every client's requests from there or from 127.0.0.6.
"""

from __future__ import annotations

from typing import Any

from pgherd_instance.system.patching import Original, wrap

LOCALHOST = frozenset({"127.0.0.1", "::1", "::ffff:127.0.0.1"})


def install() -> None:
    wrap("patroni.api.RestApiServer.check_access", _admit_own_pod)


def _admit_own_pod(check: Original, server: Any, request: Any, **options: Any) -> Any:
    ends = request.client_address[0], request.request.getsockname()[0]
    return is_from_here(*ends) or check(server, request, **options)


def is_from_here(client: str, server: str) -> bool:
    """True if both ends of a connection are 127.0.0.1 or ::1."""
    return {client, server} <= LOCALHOST
