"""Writes the section of an import or export. Several users may steer one transfer, so each write has a precondition."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace

from pgherd.client.manifests.edit import ManifestEdit
from pgherd.client.session import Session
from pgherd.client.transfers.section import Edit, Section
from pgherd.client.transfers.state import State, read_state
from pgherd.client.transfers.validation import parsed
from pgherd.errors import Conflict, PgherdError

ATTEMPTS = 20
FIXED_BY_SWITCH = ("databases", "excludeSchemas", "excludeTables", "method", "wayBack")
"""Fields whose change has no effect after the switch."""


def edit_of(session: Session, state: State, section: Section | None) -> ManifestEdit:
    """Return the edit that leads to this section. It has only the fields that differ."""
    present = state.section or {}
    fields = (dict.fromkeys(present) | (section or {})).items()
    changes = section and {name: value for name, value in fields if present.get(name) != value}
    return ManifestEdit(session, state.resource, {"spec": {state.direction: changes}})


async def write(session: Session, state: State, change: Callable[[State], Section | None]) -> State:
    """Store what ``change`` returns for the current state; None removes the section. Return the new state."""
    direction = state.direction
    for _ in range(ATTEMPTS):
        state = await read_state(session, state.name, direction)
        if (section := change(state)) == state.section:
            return state
        parsed(direction, section)
        request = edit_of(session, state, section)
        with suppress(Conflict):
            stored = (await request.send_once())["spec"].get(direction) or {}
            if dropped := sorted((section or {}).keys() - stored.keys()):
                # An older CRD drops unknown fields without an error, and its operator would move everything.
                previous = state.section and dict.fromkeys(stored) | state.section
                await replace(request, patch={"spec": {direction: previous}}).send()
                problem = f"the CRD of postgresql has no field spec.{direction}.{dropped[0]}"
                raise PgherdError(f"{problem}. To fix: update the operator and its CRDs to this release")
            return replace(await read_state(session, state.name, direction), edit=request)
    raise PgherdError(f"postgresql {session.namespace}/{state.name} keeps changing. To fix: repeat the command")


async def edit(session: Session, state: State, changes: Edit, stage: str = "") -> State:
    """Change the existing section, and request the ``stage`` if one is given."""

    def change(now: State) -> Section:
        section = edited(now, changes)
        # Without a stage, the request is the same as with follow.
        return section | {"stage": stage} if stage and stage != section.get("stage", "follow") else section

    return await write(session, state, change)


def edited(state: State, changes: Edit) -> Section:
    """Return the changed section. Raises PgherdError if it is gone, or if a change would have no effect."""
    if state.section is None or state.is_ending:
        raise PgherdError(f"the {state.direction} of {state.name} has been ended. To see the result: {state.command}")
    section = changes.applied_to(state.section)
    if state.is_switched:
        for name in FIXED_BY_SWITCH:
            if (section.get(name) or None) != (state.section.get(name) or None):
                problem = f"spec.{state.direction}.{name} cannot change, because the writes have moved"
                raise PgherdError(f"{problem}. To fix: {state.command} --confirm, then start another {state.direction}")
    parsed(state.direction, section)
    return section
