"""The entries of ``spec.templates``, with their defaults and their errors."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime

from cronsim import CronSim, CronSimError

from pgherd.api.manifest.tenants import EMPTY, LABEL, Template
from pgherd.desired.context import Context
from pgherd.errors import Fault
from pgherd.facts.databases.branches import SourceDatabase
from pgherd.facts.databases.ownership import Ownership
from pgherd.facts.key import Key
from pgherd.fields.paths import path_of, shown
from pgjobs.masking.protocol import OLDEST_MAJOR

DEFAULT_SCHEDULE, DEFAULT_SPARES = "0 3 * * *", 1
_ANY_TIME = datetime(2000, 1, 1, tzinfo=UTC)


@dataclass(frozen=True, kw_only=True)
class DesiredTemplate:
    """An entry with a ``fault`` is not refreshed. The template that it already has still serves."""

    name: str
    source: SourceDatabase
    schedule: str = DEFAULT_SCHEDULE
    spares: int = DEFAULT_SPARES
    fault: Fault | None = None

    def due_after(self, time: datetime) -> datetime:
        """Return the next time of the schedule. Needs an entry without a fault."""
        return next(CronSim(self.schedule, time))

    def serving(self, ownership: Ownership) -> str | None:
        """Return the name of the database that new branches copy: the newest complete refresh from this source."""
        complete = [
            (record.began, name)
            for name, record in ownership.templates.items()
            if (record.template, record.source) == (self.name, self.source)
            and record.is_ready
            and ownership.is_usable(name)
        ]
        return max(complete)[1] if complete else None

    def ready_spares(self, ownership: Ownership) -> list[str]:
        """Return the names of the complete copies of the serving database."""
        serving, spares = self.serving(ownership), sorted(ownership.spares.items())
        return [name for name, one in spares if one.copy_of == serving and one.is_ready and ownership.is_usable(name)]


def desired_templates(ctx: Context) -> Mapping[str, DesiredTemplate]:
    return {name: _desired(ctx, name, entry) for name, entry in (ctx.postgresql.spec.templates or {}).items()}


def _desired(ctx: Context, name: str, entry: Template) -> DesiredTemplate:
    source = SourceDatabase(entry.source.namespace or ctx.namespace, entry.source.name, entry.source.database)
    schedule = DEFAULT_SCHEDULE if entry.schedule is None else entry.schedule
    spares = DEFAULT_SPARES if entry.spares is None else entry.spares
    fault = _fault(ctx, name, source, schedule)
    return DesiredTemplate(name=name, source=source, schedule=schedule, spares=spares, fault=fault)


def _fault(ctx: Context, name: str, source: SourceDatabase, schedule: str) -> Fault | None:
    path = path_of(("spec", "templates", name))
    if name == EMPTY:
        return Fault(path, "has the name that stands for an empty branch", "choose another one")
    if not re.fullmatch(LABEL, name):
        return Fault(path, "has a name that no object can give in from", "use lower-case letters, digits and -")
    if int(ctx.postgresql.spec.postgresql.version) < OLDEST_MAJOR:
        return Fault(path, f"needs PostgreSQL {OLDEST_MAJOR}", "upgrade the cluster before you add it")
    if source.cluster == Key(ctx.namespace, ctx.name):
        return Fault(f"{path}.source", "is this cluster", "keep templates in a cluster without the original data")
    if not _is_schedule(schedule):
        fix = f'write five fields, such as "{DEFAULT_SCHEDULE}"'
        return Fault(f"{path}.schedule", "is not a cron schedule", fix, shown(schedule))
    return None


def _is_schedule(text: str) -> bool:
    """A sixth field would mean seconds."""
    try:
        return len(text.split()) == 5 and next(CronSim(text, _ANY_TIME), None) is not None
    except (CronSimError, ValueError):
        return False
