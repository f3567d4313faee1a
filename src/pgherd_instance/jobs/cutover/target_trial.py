"""Tries the cluster's access rules and parameters with the version that an upgrade will start."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Mapping
from functools import partial
from typing import Any

from pgherd_instance.config import machine
from pgherd_instance.config.access_rules import RuleSources
from pgherd_instance.config.environment import Environment
from pgherd_instance.postgres import sessions
from pgherd_instance.postgres.obstacles import Obstacle
from pgherd_instance.postgres.programs import InstanceLayout, run
from pgjobs.access_rules import FIELD
from pgjobs.member_settings import SECTION
from pgjobs.trials import LIBRARIES, NotTried, Start, needs_trial, refused_parameters, refused_rules

_PRELOADED = "shared_preload_libraries"


def find(
    layout: InstanceLayout, environment: Environment, dynamic: Mapping[str, Any], target: str
) -> Iterator[Obstacle]:
    """Yield what the new server would not start with. ``layout.new`` must exist.

    The values come from Patroni's ``dynamic`` configuration, because the server may not have loaded a correction yet.
    """
    installation = machine.installations(environment.paths)[target]
    shared = dynamic.get("postgresql") or {}
    rules = RuleSources.of(environment, pam=installation.pam).written(shared.get(SECTION) or {})
    parameters = _parameters(environment, shared.get("parameters") or {}) | _altered_libraries()
    start = partial(_start, layout, target)
    try:
        lines = asyncio.run(refused_rules(start, rules)) if rules else {}
        values = asyncio.run(refused_parameters(start, {}, parameters))
    except NotTried as error:
        yield Obstacle(f"PostgreSQL {target} does not start in a trial: {error}", "use an image in which it starts")
        return
    for position, reason in lines.items():
        problem = f"PostgreSQL {target} cannot load {FIELD}[{position}]: {reason}"
        yield Obstacle(problem, "write the line so that both versions accept it")
    for name, reason in values.items():
        if _is_dropped(name, parameters[name], target):
            continue
        problem = f"PostgreSQL {target} does not start with the parameter {name}: {reason}"
        yield Obstacle(problem, f"change spec.postgresql.parameters.{name}, or ALTER SYSTEM if that has set it")


def _parameters(environment: Environment, shared: Mapping[str, Any]) -> dict[str, str]:
    """Return the user's parameters that need a trial."""
    local = (environment.user.get("postgresql") or {}).get("parameters") or {}
    asked = {**shared, _PRELOADED: "", **local}  # the pod overrides that one, with libraries that each version has
    asked.pop("huge_pages", None)  # the running server may hold them all
    return {name: str(value) for name, value in asked.items() if needs_trial(name) and value is not None}


def _is_dropped(name: str, value: str, target: str) -> bool:
    """True if Patroni would not give the value to that version."""
    # Imported on demand: it reads the definitions of all parameters.
    from patroni.collections import CaseInsensitiveSet
    from patroni.postgresql.validator import transform_postgresql_parameter_value

    return transform_postgresql_parameter_value(int(target) * 10000, name, value, CaseInsensitiveSet([name])) is None


def _altered_libraries() -> dict[str, str]:
    """Return the libraries that ``ALTER SYSTEM`` loads. The upgrade drops its other values if they are invalid."""
    query = "SELECT name, setting FROM pg_catalog.pg_file_settings WHERE sourcefile ~ 'auto.conf$' AND name = ANY (%s)"
    with sessions.connect(sessions.local()) as server:
        return dict(server.execute(query, (list(LIBRARIES),)).fetchall())


async def _start(layout: InstanceLayout, target: str, start: Start) -> str:
    command = start.command(str(layout.new), layout.program(target, "postgres"))
    return run(layout, command, stdin=start.stdin.decode()).stderr
