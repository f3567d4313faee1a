"""Changes properties at the target, and records the value that each had before.

So a transfer takes back exactly what it has set: when the source no longer has it, and when the transfer is cancelled.
What the user or the operator has set at the target stays. A record is committed together with its change.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from psycopg import sql

from pgherd_instance.jobs.transfer.servers.sides import Database
from pgherd_instance.replication import properties
from pgherd_instance.replication.properties import Key, Kind, Properties

logger = logging.getLogger(__name__)

BATCH = 500
"""Changes per transaction. Each can hold a lock, and the server's lock table is small."""
Previous = dict[Key, str | None]


@dataclass(frozen=True)
class Outcome:
    """Both sides after a copy. ``refusals`` are the target's reasons. ``changed`` is what the transfer has set."""

    source: Properties = field(repr=False)
    target: Properties = field(repr=False)
    refusals: Mapping[Key, str]
    changed: frozenset[Key]


def decode(text: str) -> Previous:
    return {Key(Kind(kind), role, name): value for kind, role, name, value in json.loads(text or "[]")}


def encode(previous: Previous) -> str:
    return json.dumps([[*key, value] for key, value in previous.items()], separators=(",", ":"))


@dataclass
class Ledger:
    """The previous values of the properties that the transfer has changed.

    ``database`` is empty for the properties of roles. ``save`` stores the encoded record in the target.
    """

    target: Database
    database: str
    previous: Previous = field(repr=False)
    save: Callable[[str], None]

    def apply(self, wanted: Mapping[Key, str | None], present: Properties) -> dict[Key, str]:
        """Set the wanted properties, and restore the recorded others. Return the reason for each refusal."""
        goals = {**self.previous, **wanted}
        # A password that the target hides is absent from ``present``.
        changes = {key: goal for key, goal in goals.items() if goal != present.get(key) or key not in wanted}
        ordered = properties.in_order(changes)
        refusals = {}
        for start in range(0, len(ordered), BATCH):
            with self.target.session.transaction():
                before = dict(self.previous)
                for key, value in ordered[start : start + BATCH]:
                    is_done = value == present.get(key) and key.kind is not Kind.PASSWORD
                    if reason := "" if is_done else self._change(key, value):
                        refusals[key] = reason
                    if key in wanted and not reason:
                        self.previous.setdefault(key, None if key.kind is Kind.PASSWORD else present.get(key))
                    elif key not in wanted and not (reason and key in present):
                        del self.previous[key]
                if self.previous != before:
                    self.save(encode(self.previous))
        return refusals

    def _change(self, key: Key, value: str | None) -> str:
        session = self.target.session
        statement = properties.statement(key, value, self.database, session.info.server_version)
        if key.kind is Kind.ROLE and value is not None and session.info.parameter_status("is_superuser") != "on":
            # Only a member of a role can give it objects.
            statement += sql.SQL("; GRANT {} TO CURRENT_USER").format(sql.Identifier(key.role))
        if reason := properties.attempt(session, statement):
            logger.info("%s refuses a change of %s: %s", self.target.server, " ".join(filter(None, key)), reason)
        return reason
