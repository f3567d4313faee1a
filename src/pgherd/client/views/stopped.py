"""Tells a cluster that its manifest has stopped from one that has failed."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pgherd.client.views.members import Members
from pgherd.errors import PgherdError
from pgherd.fields.stops import Stop, stop_of


def stop_in_effect(resource: Mapping[str, Any], members: Members) -> Stop | None:
    """Return the manifest's stop once no member is left."""
    return None if members.rows else stop_of(resource["metadata"]["name"], resource["spec"])


def no_server(resource: Mapping[str, Any], members: Members, problem: str) -> PgherdError:
    """Return the error of a command that finds no server. ``problem`` describes a cluster that is not stopped."""
    namespace, name = resource["metadata"]["namespace"], resource["metadata"]["name"]
    if stop := stop_in_effect(resource, members):
        return PgherdError(f"postgresql {namespace}/{name} {stop.state}. To fix: {stop.start_command}")
    return PgherdError(f"postgresql {namespace}/{name} {problem}. To fix: pgherd status {name}")
