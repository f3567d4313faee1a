"""Runs a plan's SQL steps, section by section, with one connection per database.

If a database refuses the login, only its steps are skipped. If the server is unreachable, all remaining steps are
skipped, because each would wait for the same timeout. Steps that need an object whose creation failed are also skipped,
even in later sections.

A run stops after its time slice, and the next pass continues. Thousands of new roles would otherwise keep the
cluster's operations, other changes and status waiting.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby

from pgherd.act.clients import Clients, Target
from pgherd.act.outcome import Failure, LeftOut
from pgherd.act.sql import NEXT_PASS, TimeSlice, run_sql_steps
from pgherd.errors import DatabaseError, PgherdError, Unreachable
from pgherd.plan.databases.sql_steps import AlterRole, SqlStep
from pgherd.postgres.connection import connect


@dataclass
class SqlRun:
    """State of one run. ``missing`` lists objects that could not be created. ``lost`` is the connection error."""

    clients: Clients
    target: Target
    starting: Callable[[SqlStep], None]
    missing: set[str] = field(default_factory=set)
    lost: PgherdError | None = None
    time_slice: TimeSlice = field(default_factory=TimeSlice)

    async def run(self, steps: Sequence[SqlStep]) -> tuple[Failure | LeftOut, ...]:
        """Run the steps of one section; returns those that were not carried out. Raises only NotLeading."""
        undone: list[Failure | LeftOut] = []
        for database, group in groupby(steps, key=lambda step: step.inside):
            inside = tuple(group)
            self.clients.check_leadership()
            undone += await self._run_inside(database, inside)
        self.missing.update(item.step.creates for item in undone if isinstance(item.step, SqlStep))
        missed = {id(item.step) for item in undone}
        self._update_password(step for step in steps if id(step) not in missed)
        return tuple(undone)

    def _update_password(self, done: Iterable[SqlStep]) -> None:
        """Once the superuser's own password was changed, the next connection needs the new one."""
        for step in done:
            database = self.target.database
            if database is not None and isinstance(step, AlterRole) and step.role == database.user and step.password:
                self.target = replace(self.target, database=replace(database, password=step.password))

    async def _run_inside(self, database: str, steps: tuple[SqlStep, ...]) -> tuple[Failure | LeftOut, ...]:
        if self.time_slice.is_over:
            return tuple(LeftOut(step, NEXT_PASS) for step in steps)
        if self.lost is None:
            try:
                if self.target.database is None:
                    raise Unreachable("no writable PostgreSQL is known; the steps are retried when there is a leader")
                async with connect(replace(self.target.database, database=database), writable=True) as connection:
                    return await run_sql_steps(connection, steps, self.missing, self.starting, self.time_slice)
            except DatabaseError as refused:
                return _all_undone(steps, refused)
            except PgherdError as error:
                self.lost = error
                return _all_undone(steps, error)
        return tuple(LeftOut(step, "PostgreSQL") for step in steps)


def _all_undone(steps: tuple[SqlStep, ...], error: PgherdError) -> tuple[Failure | LeftOut, ...]:
    """Report the first step as failed and the rest as skipped. Any that already ran are safe to repeat."""
    first, *others = steps
    return (Failure(first, error), *(LeftOut(step, f"database/{first.inside}") for step in others))
