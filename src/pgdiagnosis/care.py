"""Advice that prevents incidents: vacuum, transaction IDs, indexes and memory. Nothing here is carried out."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence

from msgspec import Struct

from pgdiagnosis.catalog import Database, Index, Parameters, TableSize
from pgdiagnosis.causes import Fix, set_field
from pgdiagnosis.indexes import proposal
from pgdiagnosis.overcommitment import overcommitment
from pgdiagnosis.plans import LARGE, Plan
from pgdiagnosis.report import StatementRow
from pgdiagnosis.units import counted, duration, percent, size
from pgjobs.sql_quoting import qualified

DEAD = 0.3
"""Fraction of dead rows that autovacuum would not allow if it kept up."""
BLOATED = 100 * 2**20
"""Unused bytes from which a table that is half empty is worth rewriting."""
WRAPAROUND = 2**31
UNUSED_FOR = 7 * 86400
"""Seconds of statistics that every member needs before an index counts as unused."""
SMALL_INDEX = 2**20


class Advice(Struct, frozen=True):
    """A warning and its fix. ``topic`` is one of: transaction IDs, sequences, slots, memory, vacuum, indexes."""

    topic: str
    sentence: str
    fix: Fix


def on_tables(database: Database, parameters: Parameters) -> Iterator[Advice]:
    """Yield advice on old transaction IDs, dead rows and bloat."""
    for table in database.tables:
        name = qualified(table.schema, table.name)
        if table.id_age > min(1.5 * parameters.freeze_age, WRAPAROUND / 2):
            sentence = (
                f"{name} has used {percent(table.id_age / WRAPAROUND)} of the transaction IDs. At 100%, writes stop."
            )
            note = "first end old transactions, and drop unused replication slots"
            yield Advice("transaction IDs", sentence, Fix(f"VACUUM (FREEZE) {name}", note, database.name))
        elif table.dead_rows >= LARGE and table.dead_fraction >= DEAD:
            yield Advice("vacuum", _dead_rows(name, table), _vacuum(name, table, database.name))
        elif table.bloat >= max(BLOATED, table.size / 2):
            sentence = f"About {size(table.bloat)} of the {size(table.size)} of {name} are unused."
            note = "blocks reads and writes while it runs; pg_repack does not"
            yield Advice("vacuum", sentence, Fix(f"VACUUM (FULL) {name}", note, database.name))


def on_indexes(members: Sequence[Database], *, complete: bool) -> Iterator[Advice]:
    """Yield advice on invalid, duplicate and unused indexes.

    ``members`` is the same database on each member, the primary first. A replica's queries may need an index that the
    primary never uses. So no index is called unused unless the list is ``complete``.
    """
    primary, observed = members[0], min(member.statistics_age for member in members)
    used = {(index.schema, index.name) for member in members for index in member.indexes if index.scans}
    alike: dict[str, list[Index]] = defaultdict(list)
    for index in sorted(primary.indexes, key=lambda index: (not index.required, -index.scans, index.name)):
        twins = alike[index.definition] if index.valid else []
        if not index.valid:
            yield _drop(primary, index, "is invalid, because its creation failed")
        elif twins and not index.required:
            yield _drop(primary, index, f"duplicates {qualified(twins[0].schema, twins[0].name)}")
        elif complete and observed >= UNUSED_FOR and not index.required and index.size >= SMALL_INDEX:  # noqa: SIM102
            if (index.schema, index.name) not in used and not index.serves_foreign_key:
                # PostgreSQL does not record when an index was created.
                period = f"in the last {duration(observed)}. Keep it if it is too new to have been needed"
                yield _drop(primary, index, f"has not been used on any member {period}")
        twins.append(index)


def on_statements(statements: Iterable[StatementRow], database: Database) -> Iterator[Advice]:
    """Yield one piece of advice for each index that the current statements of this database lack."""
    found: dict[tuple[str, str], Advice] = {}
    for row in statements:
        if row.database != database.name or not row.plan or _predates_an_index(row.plan, database):
            continue
        if index := proposal(row.plan):
            for fix in index.fixes(row.database):
                sentence = f"A statement {index.problem}: {row.text[:200]}"
                found.setdefault((fix.database, fix.code), Advice("indexes", sentence, fix))
    yield from found.values()


def on_memory(parameters: Parameters, limit: int) -> Iterator[Advice]:
    """Yield advice on parameters that do not fit the memory limit in bytes, which is 0 if there is none."""
    if not limit:
        return
    if parameters.shared_buffers > limit / 2:
        sentence = f"shared_buffers takes {size(parameters.shared_buffers)} of the memory limit of {size(limit)}."
        yield Advice("memory", sentence, _parameter("shared_buffers", limit // 4, "restarts the members"))
    free = max(limit // 2, limit - parameters.shared_buffers)
    users = (
        ("work_mem", parameters.work_mem, parameters.connections, "connection"),
        ("autovacuum_work_mem", parameters.vacuum_memory, parameters.vacuum_workers, "autovacuum worker"),
    )
    for name, each, count, noun in users:
        if sentence := overcommitment(each, count, noun, limit):
            yield Advice("memory", sentence, _parameter(name, free // count, "or raise resources.limits.memory"))


def for_the_source(advice: Advice) -> Advice:
    """Adapt advice to a standby cluster, which can change only its own slots and manifest."""
    if advice.topic == "slots" or not advice.fix.database:
        return advice
    note = f"run it on the source of this standby cluster; {advice.fix.note}"
    return Advice(advice.topic, advice.sentence, Fix(advice.fix.code, note, advice.fix.database))


def _dead_rows(name: str, table: TableSize) -> str:
    last = "never vacuumed" if table.vacuum_age is None else f"last vacuumed {duration(table.vacuum_age)} ago"
    return f"{name} has {counted(table.dead_rows, 'dead row')} ({percent(table.dead_fraction)}) and was {last}."


def _vacuum(name: str, table: TableSize, database: str) -> Fix:
    if table.autovacuum:
        return Fix(f"VACUUM (ANALYZE) {name}", "if the rows remain, an old transaction or a slot keeps them", database)
    return Fix(f"ALTER TABLE {name} RESET (autovacuum_enabled)", "autovacuum is off for this table", database)


def _predates_an_index(plan: Plan, database: Database) -> bool:
    """True if a table has got an index since the sampler read the plan. It may be the one that the plan lacks."""
    known = {(table.schema, table.name): table.indexes for table in plan.tables}
    on_its_tables = (index for index in database.indexes if index.valid and (index.schema, index.table) in known)
    return any(index.name not in known[index.schema, index.table] for index in on_its_tables)


def _drop(database: Database, index: Index, reason: str) -> Advice:
    name = qualified(index.schema, index.name)
    fix = Fix(f"DROP INDEX CONCURRENTLY {name}", f"frees {size(index.size)} and speeds up writes", database.name)
    return Advice("indexes", f"The index {name} {reason}.", fix)


def _parameter(name: str, amount: int, note: str) -> Fix:
    return set_field(f"postgresql.parameters.{name}={max(1, amount >> 20)}MB", note)
