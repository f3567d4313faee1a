"""Names the changes of roles and database properties since the switch. The way back carries only rows.

The record has no values, only the properties that already differed at the switch.
"""

from __future__ import annotations

from collections.abc import Sequence

from pgherd_instance.jobs.transfer.differences import verdicts
from pgherd_instance.jobs.transfer.differences.of_roles import describe
from pgherd_instance.jobs.transfer.differences.verdicts import Verdict
from pgherd_instance.jobs.transfer.properties import roles
from pgherd_instance.jobs.transfer.properties.new_database import READ_ONLY
from pgherd_instance.jobs.transfer.servers.sides import Link
from pgherd_instance.replication import properties
from pgherd_instance.replication.properties import Key, Kind
from pgjobs.differences import NAMED, Difference
from pgjobs.transfer import PREFIX

CONSEQUENCE = "The way back does not carry this change to the source"


def _differing(links: Sequence[Link]) -> set[tuple[str, Key]]:
    """Return each property that differs, with its database or an empty name."""
    source = links[0].source
    target = links[0].target
    pairs = {"": (roles.read(source), roles.read(target))}
    for link in links:
        old = properties.of_database(source.session, link.source.name)
        pairs[link.source.name] = old, properties.of_database(target.session, link.target.name)
    shows_passwords = properties.shows_passwords(source.session) and properties.shows_passwords(target.session)
    return {
        (database, key)
        for database, (old, new) in pairs.items()
        for key in old.keys() | new.keys()
        if old.get(key) != new.get(key) and key != READ_ONLY and not key.role.startswith(PREFIX)
        if shows_passwords or key.kind is not Kind.PASSWORD
    }


def record(links: Sequence[Link]) -> None:
    links[0].target.state.differed_at_switch.set([(database, *key) for database, key in sorted(_differing(links))])


def find(links: Sequence[Link]) -> list[Difference]:
    """List the changes of roles and databases since the switch; none if it has left no record."""
    recorded = links[0].target.state.differed_at_switch
    if not recorded.is_set():
        return []
    known = {(database, Key(kind, role, name)) for database, kind, role, name in recorded.get()}
    found: dict[str, list[verdicts.NamedVerdict]] = {}
    for database, key in sorted(_differing(links) - known):
        verdict = Verdict(f"{describe(key)} has changed since the switch", CONSEQUENCE, "repeat it on the other side")
        it = f"role {key.role or 'ALL'}" if key.role or not database else f"database {database}"
        found.setdefault(database, []).append((it, verdict))
    return [one for database, judged in found.items() for one in verdicts.grouped(database, judged)]


def warning(links: Sequence[Link]) -> str:
    """Return the end of the sentence that reports the return."""
    found = [f"{one.object}: {one.what}" for one in find(links)] if links else []
    more = f" (and {len(found) - NAMED} more)" if len(found) > NAMED else ""
    return f". Repeat these changes at the source: {'; '.join(found[:NAMED])}{more}" if found else ""
