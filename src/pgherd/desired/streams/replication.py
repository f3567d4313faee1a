"""Replication slots and publications for change data capture (spec objects 13): one per database and application.

A publication has the name of its slot (spec lifecycle 4.12). Streams of one database and application share both, so
their tables are merged. Deletes and truncates are not published, because an outbox only has inserts and manual updates.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pgherd.desired.context import Context


PREFIX = "fes_"


def slot_name(database: str, application: str) -> str:
    """Name of the slot and of the publication that belongs to it."""
    return f"{PREFIX}{database}_{application}".replace("-", "_")


def stream_slots(ctx: Context) -> dict[str, dict[str, str]]:
    """Return the slots that Patroni should keep, by name."""
    return {
        slot_name(stream.database, stream.application_id): {
            "database": stream.database,
            "plugin": "pgoutput",
            "type": "logical",
        }
        for stream in ctx.postgresql.spec.streams or ()
    }


PUBLISHED = frozenset({"insert", "update"})

Tables = frozenset[tuple[str, str]]
"""(schema, table)"""

DesiredPublications = Mapping[str, Tables]
"""Name → tables, of one database."""


def desired_publications(ctx: Context) -> Mapping[str, DesiredPublications] | None:
    """Return publications by database. None if the CRD is missing, or if no streams, objects or slots remain."""
    streams = ctx.postgresql.spec.streams or ()
    if not ctx.event_streams_installed or not (streams or ctx.stream_names or ctx.stream_slots_left):
        return None
    publications: dict[str, dict[str, Tables]] = {}
    for stream in streams:
        slots = publications.setdefault(stream.database, {})
        name = slot_name(stream.database, stream.application_id)
        tables = slots.get(name, frozenset()) | {table_of(key) for key in stream.tables}
        if tables:
            slots[name] = tables
    return publications


def table_of(key: str) -> tuple[str, str]:
    """``schema.table``, or a table of the schema ``public``."""
    schema, dot, name = key.partition(".")
    return (schema, name) if dot else ("public", key)
