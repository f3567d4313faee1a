"""Tells a cluster's previous source that both accept writes, by holding a connection with a reserved name.

That source may belong to another operator, which knows nothing of this cluster. Its pod finds the name among its
sessions. If this cluster was promoted during a silence, that operator then stops the source's writes.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import replace

from pgherd.errors import DatabaseError, Unreachable
from pgherd.facts.key import Key
from pgherd.plan.pair.observation import has_second_writer
from pgherd.planning.passes import PlannedPass
from pgherd.postgres.connection import Address, connect
from pgjobs.writer import SECOND_WRITER, Successor, record_in

CHECK_EVERY = 10.0
"""Seconds between two uses of the connection. The next pass replaces a broken one."""


class SecondWriters:
    def __init__(self) -> None:
        self._held: dict[Key, asyncio.Task[None]] = {}

    def follow(self, planned: PlannedPass) -> None:
        """Hold or end the cluster's connection, according to this pass."""
        key = planned.observed.key
        if not has_second_writer(planned.observed):
            self.evict(key)
        elif key not in self._held or self._held[key].done():
            record = record_in(planned.observed.dynamic)
            name = str(Successor(key.name, record.promoted_at)) if record and record.replaces else key.name
            self._held[key] = asyncio.create_task(_hold(planned.source_logins, SECOND_WRITER + name))

    def evict(self, key: Key) -> None:
        if task := self._held.pop(key, None):
            task.cancel()


async def _hold(logins: tuple[Address, ...], name: str) -> None:
    for login in logins:
        with suppress(DatabaseError, Unreachable):
            async with connect(replace(login, application=name)) as connection:
                while True:
                    await asyncio.sleep(CHECK_EVERY)
                    await connection.execute("IDENTIFY_SYSTEM")
