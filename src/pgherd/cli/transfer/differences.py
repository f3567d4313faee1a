"""Prints the differences between source and target, with the command that accepts them."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from pgherd.cli import output
from pgherd.client.transfers.state import State
from pgjobs.differences import Difference, unaccepted


def print_reported(state: State, then: str = "") -> bool:
    """Print those of the worker's report. ``then`` follows the accepting flags. Return True if any is not accepted."""
    found, accepted = state.reported.differences, state.request.accepted or ()
    open_ = print_all(found, accepted, f"{state.command} {{}} {then}".strip())
    if (more := state.reported.unaccepted - len(open_)) > 0:
        output.say(f"{more} more differences need acceptance. They are listed once these are fixed or accepted.")
    return bool(open_)


def print_all(found: Sequence[Difference], accepted: Collection[str], command: str) -> list[Difference]:
    """Return those that are not accepted. In ``command``, ``{}`` stands for the flags."""
    open_ = unaccepted(found, accepted)
    for title, group in (
        ("differences that need no acceptance:", [one for one in found if not one.needs_acceptance]),
        ("accepted differences:", [one for one in found if one.needs_acceptance and one not in open_]),
        ("differences that prevent the switch until they are fixed or accepted:", open_),
    ):
        if group:
            output.say(title)
        for one in group:
            output.verbatim(f"  {one.id}  {one}")
    if open_:
        output.say("to accept them: " + command.format(" ".join(f"--accept {one.id}" for one in open_)))
    return open_
