"""Layout of a cluster's diagram: endpoints, members and replication streams. Pure.

Positions are in SVG units. The table on the page gives the same information as text.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from pgherd.client.views.members import MemberRow, readable

BOX, GAP, HEIGHT = 240, 44, 96
ENTRY_Y, ENTRY_HEIGHT, MEMBER_Y = 12, 48, 128
COLUMNS = 3


@dataclass(frozen=True)
class Box:
    """``lines``: title and details. ``kind``: primary, replica, missing, or entry."""

    x: int
    y: int
    height: int
    kind: str
    title: str
    lines: tuple[str, ...] = ()


@dataclass(frozen=True)
class Arrow:
    """A path in SVG's notation. ``kind``: clients or stream."""

    path: str
    kind: str


@dataclass(frozen=True)
class Drawing:
    width: int
    height: int
    boxes: tuple[Box, ...]
    arrows: tuple[Arrow, ...]


def draw(members: Sequence[MemberRow], entries: Iterable[tuple[str, str, bool]]) -> Drawing:
    """``entries``: name of a service, what it is for, and whether it leads to the primary."""
    ordered = sorted(members, key=lambda member: (not member.leads, member.name))
    columns = max(COLUMNS, min(len(ordered), 5))
    places = {
        member.name: (_x(index % columns), MEMBER_Y + (index // columns) * (HEIGHT + GAP))
        for index, member in enumerate(ordered)
    }
    boxes = [_member(member, *places[member.name]) for member in ordered]
    arrows = [
        Arrow(f"M {places[ordered[0].name][0] + BOX} {MEMBER_Y + HEIGHT // 2} H {places[member.name][0] - 6}", "stream")
        for member in ordered[1:2]
        if ordered[0].leads
    ]
    arrows += [
        Arrow(_under(places[ordered[0].name], places[member.name]), "stream")
        for member in ordered[2:]
        if ordered[0].leads
    ]
    for index, (name, purpose, to_primary) in enumerate(entries):
        x = _x(index)
        boxes.append(Box(x, ENTRY_Y, ENTRY_HEIGHT, "entry", name, (purpose,)))
        targets = [member for member in ordered if member.leads is to_primary][:1]
        arrows += [Arrow(_down(x + BOX // 2, places[target.name][0], index), "clients") for target in targets]
    width = max([box.x + BOX for box in boxes], default=BOX) + 12
    height = max([box.y + box.height for box in boxes], default=HEIGHT) + 28
    return Drawing(width, height, tuple(boxes), tuple(arrows))


def _x(column: int) -> int:
    return 12 + column * (BOX + GAP)


def _down(start: int, column: int, index: int) -> str:
    """Route an arrow from an entry to a member: straight if it is below, else to the side that faces the entry."""
    center = column + BOX // 2
    end = center + (start - center) // 6
    end = min(max(end, column + 20), column + BOX - 20)
    middle = (ENTRY_Y + ENTRY_HEIGHT + MEMBER_Y) // 2 + 6 * index
    return f"M {start} {ENTRY_Y + ENTRY_HEIGHT} V {middle} H {end} V {MEMBER_Y - 6}"


def _under(primary: tuple[int, int], replica: tuple[int, int]) -> str:
    """Route an arrow below the members in between."""
    low = replica[1] + HEIGHT + 16
    return f"M {primary[0] + BOX - 24} {primary[1] + HEIGHT} V {low} H {replica[0] + 24} V {replica[1] + HEIGHT + 6}"


def _member(member: MemberRow, x: int, y: int) -> Box:
    kind = "primary" if member.leads else "replica"
    if not member.healthy:
        kind = "missing"
    role = {"leader": "Primary", "standby_leader": "Standby leader", "": "No role yet"}.get(member.role, "Replica")
    synchronous = "synchronous, " if "sync" in member.role or "quorum" in member.role else ""
    behind = "" if member.leads or member.lag is None else f"{synchronous}{readable(member.lag)} behind"
    lines = (member.name, behind or (f"timeline {member.timeline}" if member.timeline else member.state or "no answer"))
    return Box(x, y, HEIGHT, kind, role, (*lines, member.trouble or (f"on {member.node}" if member.node else "")))
