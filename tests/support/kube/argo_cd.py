"""Runs the shipped health check as Argo CD does: in Lua 5.1, with only the base functions and the table library."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any

import yaml
from lupa.lua51 import LuaRuntime

PATCH = Path(__file__).resolve().parents[3] / "charts/pgherd/gitops/argocd-cm.yaml"


@cache
def _script(group: str, kind: str) -> str:
    return str(yaml.safe_load(PATCH.read_text())["data"][f"resource.customizations.health.{group}_{kind}"])


def assess(resource: Mapping[str, Any]) -> tuple[str, str]:
    """Return the health and the message that Argo CD would show. The default kind is ``postgresql``."""
    lua = LuaRuntime()
    lua.execute("string, math, os, io, debug = nil")
    lua.globals()["obj"] = lua.table_from(resource, recursive=True)
    group = resource.get("apiVersion", "acid.zalan.do").partition("/")[0]
    result = lua.execute(_script(group, resource.get("kind", "postgresql")))
    return result["status"], result["message"]
