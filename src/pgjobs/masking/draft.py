"""Proposes rules for the columns that have none. It sees names and types, and no value.

Invariant: text is kept only if a check or the partitions list its values, or if it is in the table of a migration tool.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

from pgjobs.masking import names, rules
from pgjobs.masking.check import Check, Place
from pgjobs.masking.rules import Kind, Rule
from pgjobs.masking.tables import DATES, TEXTS, Catalog, Column

_MIGRATION_TABLE = re.compile(
    r"(?i)alembic_version\w*|_*(\w+_)?schema_(migrations|history|version|revisions)|databasechangelog(lock)?"
    r"|_*(django_|prisma_|knex_|sqlx_|drizzle_|gorp_|kysely_|pg)?migrations?(_lock)?|django_content_type|goose_db_version"
    r"|ar_internal_metadata|__efmigrationshistory|sequelizemeta|doctrine_migration_versions|applied_schema_deltas"
)
_RANDOM = {"uuid": "gen_random_uuid()", "bytea": "uuid_send(gen_random_uuid())"}
"""Expressions for unique columns that cannot be NULL."""


def draft(catalog: Catalog, tables: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """Return the rules to add to ``tables``, in its form. Foreign keys get none, because they inherit theirs."""
    written = rules.read(tables)
    drafted: dict[Place, Rule] = {}
    while missing := (check := Check(catalog, written)).missing:
        cut = {(key.table, column) for key in check.keys if key.target in written.empty for column in key.columns}
        relations = {table.name: table.relation for table in check.copied}
        for place in check.without_heirs(missing) or missing[:1]:
            proposed = (
                [Rule(Kind.REMOVE)] if place in cut else list(_candidates(relations[place[0]], check.columns[place]))
            )
            drafted[place] = next((rule for rule in proposed if not check.fault(place, rule)), proposed[0])
            written.columns.setdefault(place[0], {})[place[1]] = drafted[place]
    result: dict[str, dict[str, Any]] = {}
    for table, column in filter(drafted.__contains__, check.columns):
        kind, text = drafted[table, column]
        result.setdefault(table, {})[column] = {kind.value: text} if text else kind.value
    return result


def _candidates(table: str, column: Column) -> Iterator[Rule]:
    """Yield the rules for a column, the best one first."""
    name = names.in_words(column.name)
    if _MIGRATION_TABLE.fullmatch(table) or _is_impersonal(name, column):
        yield Rule(Kind.KEEP)
    elif column.type in TEXTS and not column.is_enumerated:
        named = ((names.EMAIL, Kind.EMAIL), (names.NUMBER, Kind.DIGITS), (names.NAME, Kind.NAME))
        yield from (Rule(kind) for words, kind in named if words.search(name))
        yield from (Rule(Kind.HASH), Rule(Kind.DIGITS))
    elif column.type in DATES:
        yield Rule(Kind.YEAR)
    yield Rule(Kind.REMOVE)
    if column.type in _RANDOM:
        yield Rule(Kind.SQL, _RANDOM[column.type])


def _is_impersonal(name: str, column: Column) -> bool:
    """True if the type holds no free text, and the name suggests nothing personal."""
    if column.category in ("B", "E") or column.is_enumerated:
        return not names.TRAIT.search(name)
    if column.category in ("D", "T"):
        return not names.BIRTH.search(name)
    is_number = column.category == "N" or column.type == "uuid"
    return is_number and not any(
        words.search(name) for words in (names.NUMBER, names.BIRTH, names.TRAIT, names.MEASURE)
    )
