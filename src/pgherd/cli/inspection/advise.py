"""``pgherd advise``: warnings about what can become an incident, each with its fix, and the largest tables."""

from __future__ import annotations

from pgdiagnosis.catalog import TableSize
from pgdiagnosis.units import duration, number, percent, size
from pgherd.cli import output
from pgherd.cli.inspection.slow import print_fix
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.cli.selection import ClusterSelection, show_each
from pgherd.client.views.care import Care, read_care


async def show(invocation: Invocation, selection: ClusterSelection, form: Format) -> None:
    """Print the advice for each cluster."""
    async with invocation.light_session() as session:
        await show_each(session, selection, form, read_care, _print)


def _print(care: Care) -> None:
    if not care.advice:
        scope = "what could be read" if care.unseen else "slots, sequences, vacuum, transaction IDs, indexes or memory"
        output.say(f"No problem found in {scope}.\n", "yellow" if care.unseen else "green")
    for advice in (*care.advice, *care.outdated, *care.recommended):
        output.verbatim(f"{advice.topic}: {advice.sentence}", "bold")
        print_fix(advice.fix)
        output.say()
    if care.tables:
        output.table(
            ["DATABASE", "TABLE", "ROWS", "SIZE", "INDEXES", "UNUSED", "DEAD", "VACUUMED"], [*map(_row, care.tables)]
        )
    for sentence in care.unseen:
        output.note(f"not seen: {sentence}", style="yellow")


def _row(table: TableSize) -> list[str]:
    names = map(output.one_line, (table.database, f"{table.schema}.{table.name}"))
    vacuumed = "never" if table.vacuum_age is None else f"{duration(table.vacuum_age)} ago"
    sizes = map(size, (table.size, table.index_size, table.bloat))
    return [*names, number(table.rows), *sizes, percent(table.dead_fraction), vacuumed]
