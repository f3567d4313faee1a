"""The ``/config/`` response: startup settings, and every option under its Go name.

Requests from the operator's own pod (``kubectl exec``, ``kubectl port-forward``) or with the token get everything
except passwords. Others get only the option that the Zalando UI needs to start (spec lifecycle W-29).
"""

from __future__ import annotations

import hmac
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any

from aiohttp.web_request import BaseRequest
from pydantic import SecretStr

from pgherd.api.configuration.compat import plain
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.configuration.options import all_options, value_of
from pgherd.facts.named_objects import InfrastructureRole
from pgherd.facts.redaction import HIDDEN, redacted
from pgherd.facts.secret import Secret
from pgherd.server.zalando_api.times import go_duration

API_TOKEN = "PGHERD_API_TOKEN"
"""Environment variable with the token."""
OPEN = "kubernetes.watched_namespace"
"""The only option that can be read without the token."""
INFRASTRUCTURE = 2
"""The Zalando operator's number for the origin of an infrastructure role."""


@dataclass(frozen=True)
class Start:
    """How this operator was started. ``crd_wait`` are timeout and interval in seconds; ``token`` opens ``/config/``,
    an empty one opens nothing. ``flags`` are the names of the switches that are on."""

    namespace: str = ""
    config_map: str = ""
    flags: frozenset[str] = frozenset()
    crd_wait: tuple[float, float] = (0.0, 0.0)
    json_logging: bool = False
    qps: float = 0.0
    burst: int = 0
    token: Secret = field(default=Secret(""), repr=False)


def may_read_all(request: BaseRequest, token: Secret) -> bool:
    """True for a request to ``localhost``, or with ``Authorization: Bearer TOKEN``."""
    scheme, _, given = request.headers.get("Authorization", "").partition(" ")
    if token and scheme.lower() == "bearer" and hmac.compare_digest(given.strip().encode(), token.reveal().encode()):
        return True
    return is_from_here(request.remote, request.get_extra_info("sockname", ("",))[0])


def is_from_here(client: str | None, server: str | None) -> bool:
    """True if both ends of a connection are local. A service mesh delivers other clients from 127.0.0.6."""
    return is_loopback(client) and is_loopback(server)


def is_loopback(address: str | None) -> bool:
    """True for 127.0.0.1 and ::1. A socket for both families shows the former in the notation of IPv6."""
    return address in ("127.0.0.1", "::1", "::ffff:127.0.0.1")


def open_part(config: OperatorConfiguration) -> dict[str, Any]:
    """Return the part that needs no authentication."""
    return {"controller": {}, "operator": {go_name(OPEN): value_of(config, OPEN)}}


def whole(config: OperatorConfiguration, start: Start, roles: Mapping[str, InfrastructureRole]) -> dict[str, Any]:
    """Everything, credentials hidden. Members are named as in the Zalando operator."""
    timeout, interval = (int(seconds * 1e9) for seconds in start.crd_wait)
    controller = {
        "InfrastructureRoles": {name: _role(name, role) for name, role in roles.items()},
        "NoDatabaseAccess": "nodatabaseaccess" in start.flags,
        "NoTeamsAPI": "noteamsapi" in start.flags,
        "CRDReadyWaitInterval": interval,
        "CRDReadyWaitTimeout": timeout,
        "ConfigMapName": _namespaced(start.config_map, start.namespace),
        "Namespace": start.namespace,
        "IgnoredAnnotations": value_of(config, "kubernetes.ignored_annotations") or None,
        "EnableJsonLogging": start.json_logging,
        "KubeQPS": start.qps,
        "KubeBurst": start.burst,
    }
    options = {go_name(path): _value(value_of(config, path)) for path in all_options()}
    return {"controller": controller, "operator": redacted(options)}


def go_name(path: str) -> str:
    """``kubernetes.watched_namespace`` → ``WatchedNamespace``."""
    return re.sub(r"(?:^|_)(.)", lambda match: match[1].upper(), path.rpartition(".")[2])


def _value(value: Any) -> Any:
    if isinstance(value, SecretStr):
        return HIDDEN if value.get_secret_value() else ""
    return go_duration(value) if isinstance(value, timedelta) else plain(value)


def _role(name: str, role: InfrastructureRole) -> dict[str, Any]:
    return {
        "Origin": INFRASTRUCTURE,
        "Name": name,
        "Namespace": "",
        "Password": HIDDEN if role.password else "",
        "Flags": list(role.flags) or None,
        "MemberOf": list(role.member_of) or None,
        "Parameters": dict(role.settings) or None,
        "AdminRole": role.admin,
        "IsDbOwner": False,
        "Deleted": False,
        "Rotated": False,
        "Degraded": False,
    }


def _namespaced(name: str, namespace: str) -> str:
    return name if "/" in name or not name else f"{namespace}/{name}"
