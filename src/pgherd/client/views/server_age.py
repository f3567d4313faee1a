"""Names the servers that lack PostgreSQL's latest fixes. Age is advice: no condition or exit status depends on it."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, date, datetime

from pgdiagnosis.care import Advice
from pgdiagnosis.causes import Fix
from pgherd.client.queries import json_values
from pgherd.client.session import LightSession
from pgherd.client.views.members import Members
from pgherd.errors import PgherdError
from pgjobs.server_versions import MAJORS, NEXT_UPDATE, ServerVersion

TOPIC = "version"
TIMEOUT = 20.0
"""Seconds to wait for one member."""
UPGRADE = Fix("", "move to a supported major version with pgherd upgrade (docs/upgrades.md)")
LOOK_UP = Fix("", "update pgherd, or compare with https://www.postgresql.org/support/versioning/")


@dataclass
class RunningVersions:
    """The version of each member that answered, and a sentence for each other one."""

    of_members: dict[str, ServerVersion] = field(default_factory=dict)
    unseen: list[str] = field(default_factory=list)


async def read_versions(session: LightSession, members: Members) -> RunningVersions:
    """Ask all servers, because their images differ during a rolling or lazy update."""
    found = RunningVersions()

    async def ask(pod: str) -> None:
        try:
            async with asyncio.timeout(TIMEOUT):
                (number,) = await json_values(session, pod, members.superuser, ["SHOW server_version_num"], "postgres")
            found.of_members[pod] = ServerVersion.from_number(int(number))
        except (PgherdError, TimeoutError, ValueError) as error:
            found.unseen.append(f"the version of {pod}: {str(error) or 'no answer'}")

    await asyncio.gather(*(ask(row.name) for row in members.rows))
    return found


def on_age(versions: Mapping[str, ServerVersion], today: date | None = None) -> list[Advice]:
    """Return the advice on the members' versions, oldest first. It names the members only if they differ."""
    members = defaultdict(list)
    for member, version in sorted(versions.items()):
        members[version].append(member)
    advice = []
    for version, names in sorted(members.items()):
        place = f" on {', '.join(names)}" if len(members) > 1 else ""
        for warning, fix in _warnings(version, today or datetime.now(UTC).date()):
            advice.append(Advice(TOPIC, f"PostgreSQL {version}{place} {warning}.", fix))
    return advice


def _warnings(version: ServerVersion, today: date) -> Iterator[tuple[str, Fix]]:
    latest = version.latest
    if latest is None or version > latest:
        yield "is unknown to this pgherd", UPGRADE if version.major < min(MAJORS) else LOOK_UP
        return
    end_of_life = MAJORS[version.major].end_of_life
    if version < latest:
        change = f"for production, change to an image with {latest} or newer (docs/minor-updates.md)"
        update = Fix("", f"most updates close security holes; {change}")
        yield f"is outdated: it lacks the fixes of {latest}", update
    elif NEXT_UPDATE < today <= end_of_life:
        yield f"is probably outdated: an update was scheduled for {NEXT_UPDATE}", LOOK_UP
    if today > end_of_life:
        yield f"gets no further fixes: version {version.major} reached its end of life on {end_of_life}", UPGRADE
