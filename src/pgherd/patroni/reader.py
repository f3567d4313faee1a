"""Read-only Patroni requests for the command line, without the import time of aiohttp."""

from __future__ import annotations

import ipaddress
import json
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from pgherd.errors import PatroniError, Unreachable
from pgherd.facts.members import MemberStatus, PatroniCluster
from pgherd.facts.unknown import Unknown
from pgherd.patroni.answers import cluster_view, member_status
from pgherd.plain_http import http_get

PORT = 8008


async def read_cluster(address: str) -> PatroniCluster:
    """Members, leader and dynamic configuration; the caller sets the time limit.

    Raises Unreachable or PatroniError when the members cannot be read.
    """
    view = cluster_view(await _object(address, "/cluster"))
    try:
        return replace(view, dynamic=await _object(address, "/config"))
    except (PatroniError, Unreachable) as error:
        return replace(view, dynamic=Unknown(str(error)))


async def read_member(address: str) -> MemberStatus:
    """Return a member's own status. The caller sets the timeout. Raises Unreachable or PatroniError."""
    return member_status(await _object(address, "/patroni"))


async def _object(address: str, path: str) -> Mapping[str, Any]:
    host = f"[{address}]" if ipaddress.ip_address(address).version == 6 else address
    what = f"Patroni http://{host}:{PORT}: GET {path}"
    try:
        answer = await http_get(f"http://{host}:{PORT}{path}", {})
    except OSError as error:
        raise Unreachable(f"{what}: {error or type(error).__name__}") from error
    try:
        content = json.loads(answer.body)
    except ValueError:
        content = None
    if answer.status != 200 or not isinstance(content, dict):
        raise PatroniError(f"{what}: no JSON object ({answer.status})", code=answer.status)
    return content
