"""Keeps the fixes of a diagnosis that can help on this cluster, now. The pod knows neither manifest nor nodes."""

from __future__ import annotations

import re
import shlex
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any

import msgspec
from msgspec.structs import replace

from pgdiagnosis import queries
from pgdiagnosis.causes import CLUSTER, Cause, Fix, Kind
from pgdiagnosis.report import Report
from pgherd.client.queries import json_values
from pgherd.client.session import LightSession
from pgherd.errors import PgherdError
from pgherd.fields.paths import path_of

_SET = f"pgherd set {CLUSTER} "
_OF_ROLE = re.compile(
    r"""ALTER (?:ROLE|USER) "?(.+?)"? (?:RESET ([\w.]+)|SET ([\w.]+) (?:=|TO) '?(.*?)'?);?""", re.IGNORECASE
)
_USE_POOLER = "connect to the Service whose name ends in -pooler"
_SMALLER_POOLS = "if clients already do, lower connectionPooler.maxDBConnections, which applies to each database"


@dataclass(frozen=True)
class Circumstances:
    """``nodes`` is the number of nodes with a ready member. ``holding`` are the PIDs that are still in the way."""

    spec: Mapping[str, Any]
    nodes: int
    holding: Collection[int]


async def still_holding(session: LightSession, pod: str, superuser: str, report: Report) -> list[int]:
    """Return the sessions of the fixes that still block others or keep their snapshot. The report is seconds old."""
    named = [(fix.signals, cause.cause) for cause in report.causes for fix in cause.fixes if fix.signals]
    if not named:
        return []
    query = queries.holding(
        [pid for pid, _ in named], [pid for pid, kind in named if kind == Kind.OLD_SNAPSHOT], report.at
    )
    try:
        (value,) = await json_values(session, pod, superuser, [query], "postgres")
    except PgherdError:
        # The commands show the session themselves before they ask.
        return [pid for pid, _ in named]
    return msgspec.json.decode(value, type=list[int])


def applicable(cause: Cause, cluster: Circumstances) -> Cause:
    """Return the cause without the fixes that cannot help."""
    return replace(cause, fixes=tuple(filter(None, (_adapted(fix, cause, cluster) for fix in cause.fixes))))


def _adapted(fix: Fix, cause: Cause, cluster: Circumstances) -> Fix | None:
    if fix.signals:
        return fix if fix.signals in cluster.holding else None
    if fix.code == f"pgherd switchover {CLUSTER}":
        return fix if cluster.nodes > 1 else None
    if edit := _as_edit(fix, cluster.spec):
        return edit
    field, _, value = fix.code.removeprefix(_SET).partition("=")
    pooler = cluster.spec.get("connectionPooler")
    if field == "enableConnectionPooler" and cluster.spec.get(field, pooler is not None):
        # The server cannot tell the pooler's sessions from those of direct clients.
        is_full = cause.cause == Kind.NO_CONNECTIONS
        return Fix("", f"{_USE_POOLER}; {_SMALLER_POOLS}" if is_full else _USE_POOLER)
    if field == "connectionPooler.mode":
        return None if (pooler or {}).get("mode") == value else fix
    if field == "connectionPooler.maxDBConnections" and pooler:
        if "default_pool_size" in (pooler.get("parameters") or {}):
            return Fix("", "raise default_pool_size in connectionPooler.parameters")
        if int(value) <= (pooler.get("maxDBConnections") or 0):
            return None
        return replace(fix, note="causes a rolling update") if pooler.get("sidecar") else fix
    return fix


def _as_edit(fix: Fix, spec: Mapping[str, Any]) -> Fix | None:
    """Return the edit for a role's setting that the manifest declares. The operator would undo the statement."""
    if (statement := _OF_ROLE.fullmatch(fix.code)) is None:
        return None
    role, reset, name, value = statement.groups()
    settings = ((spec.get("userOptions") or {}).get(role) or {}).get("settings") or {}
    if (written := next((one for one in settings if one.lower() == (reset or name).lower()), None)) is None:
        return None
    path = path_of(("userOptions", role, "settings", written))
    return Fix(_SET + shlex.quote(f"{path}-" if reset else f"{path}={value}"), fix.note)
