"""How restored data differs from its source. Users read this before they confirm."""

from __future__ import annotations

from collections.abc import Sequence

from pgherd.client.objects import Object
from pgherd.client.recovery.restore import without_blamed
from pgherd.client.recovery.spilo_copy import has_switches
from pgherd.client.session import Session
from pgherd.client.views.members import read_members
from pgherd.facts.databases.replication import COPY_SWITCHES
from pgherd.fields.copies import EMPTY_UNLOGGED, NEW_PASSWORDS, NO_OTHER_PASSWORDS
from pgjobs.remote_access import CLEAR_PASSWORDS


async def without_failing_parameters(session: Session, source: Object) -> tuple[Object, Sequence[str]]:
    """Return the manifest without the parameters that keep PostgreSQL from starting, and their names."""
    rows = (await read_members(session, source["metadata"]["name"])).rows
    return without_blamed(source, "" if any(row.healthy for row in rows) else "; ".join(row.trouble for row in rows))


def left_out_notes(source: Object, parameters: Sequence[str]) -> list[str]:
    """Describe each parameter that :func:`without_failing_parameters` has dropped."""
    cause = f"PostgreSQL of {source['metadata']['name']} does not start with it"
    return [f"spec.postgresql.parameters.{parameter} is left out: {cause}" for parameter in parameters]


def what_is_off(copy: Object) -> str:
    """Describe what a new copy starts without."""
    name = copy["metadata"]["name"]
    if has_switches(copy):
        return (
            f"{name} has none of its source's slots. It runs Spilo, so these parameters keep its subscriptions and "
            f"the jobs of TimescaleDB and of pg_cron 1.6 or later off: {', '.join(COPY_SWITCHES)}. Other schedulers "
            "run, and foreign tables and dblink reach the same servers as in the source. Before you remove the "
            "parameters, disable the subscriptions, which name their source's slots"
        )
    return (
        f"{name} has none of its source's slots, and starts with subscriptions, scheduled jobs, foreign tables and "
        f"dblink off; pgherd status {name} lists them, and how to turn them on"
    )


def copy_notes(copy: Object) -> tuple[str, ...]:
    """Describe what will differ from the source in a copy of its files."""
    clears = not has_switches(copy) and any(one["name"] == CLEAR_PASSWORDS for one in copy["spec"].get("env") or ())
    return what_is_off(copy), " ".join([EMPTY_UNLOGGED, NEW_PASSWORDS, *([NO_OTHER_PASSWORDS] if clears else [])])
