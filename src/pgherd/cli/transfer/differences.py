"""Prints the differences between source and target, with the command that accepts them."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from pgdiagnosis.units import quantity
from pgherd.cli import output
from pgherd.client.transfers.state import State
from pgjobs.differences import Difference, unaccepted


def print_reported(state: State, then: str = "") -> bool:
    """Print those of the worker's report. ``then`` follows the accepting flags. Return True if any is not accepted."""
    found = state.reported.differences
    accepted = state.request.accepted
    blocking = print_all(found, accepted, f"{state.command} {{}} {then}".strip())
    if (more := state.reported.unaccepted - len(blocking)) > 0:
        output.say(f"{quantity(more, 'more difference')} will be listed once these are fixed or accepted.")
    return bool(blocking)


def print_all(found: Sequence[Difference], accepted: Collection[str], command: str) -> list[Difference]:
    """Print the differences in groups.

    Return those that are not accepted. In ``command``, ``{}`` stands for the flags.
    """
    blocking = unaccepted(found, accepted)
    for title, group in (
        ("differences that need no acceptance:", [one for one in found if not one.needs_acceptance]),
        ("accepted differences:", [one for one in found if one.needs_acceptance and one not in blocking]),
        ("differences that prevent the switch until they are fixed or accepted:", blocking),
    ):
        if group:
            output.say(title)
        for one in group:
            output.verbatim(f"  {one.id}  {one}")
    if blocking:
        output.say("to accept them: " + command.format(" ".join(f"--accept {one.id}" for one in blocking)))
    return blocking
