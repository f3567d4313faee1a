"""Proposes rules for the columns that have none. It sees names and types, and no value.

Invariant: text is kept only if a check lists its values, or if it is in the table of a migration tool.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

from pgjobs.masking import rules
from pgjobs.masking.check import Check, Place
from pgjobs.masking.rules import Kind, Rule
from pgjobs.masking.tables import DATES, TEXTS, Catalog, Column


def _words(pattern: str) -> re.Pattern[str]:
    return re.compile(rf"(?:^|_)(?:{pattern})s?\d*(?:_|$)")


_MIGRATION_TABLE = re.compile(
    r"(?i)alembic_version\w*|_*(\w+_)?schema_(migrations|history|version|revisions)|databasechangelog(lock)?"
    r"|_*(django_|prisma_|knex_|sqlx_|drizzle_|gorp_|kysely_|pg)?migrations?(_lock)?|django_content_type|goose_db_version"
    r"|ar_internal_metadata|__efmigrationshistory|sequelizemeta|doctrine_migration_versions|applied_schema_deltas"
)
_EMAIL = _words("e?mail")
_NUMBER = _words(
    "phone|telephone|mobile|msisdn|tel|fax|ssn|iban|zip|zip_?code|post_?code|postal|passport|pin"
    "|(card|account|social_security)_(number|no)|(tax|national)_(id|number)"
)
_NAME = _words("(first|last|full|given|family|middle|sur|real|maiden)_?name")
_BIRTH = _words("birth|birthday|birthdate|born|dob|death|died")
_TRAIT = _words(r"gender|sex|religion|race|ethnic\w*|nationality|marital|pregnan\w+|disabilit\w+|diagnos\w+|blood")
_MEASURE = _words("age|salary|income|wage|lat|latitude|lon|lng|longitude|ip|token|secret|password|otp")
_RANDOM = {"uuid": "gen_random_uuid()", "bytea": "uuid_send(gen_random_uuid())"}
"""Expressions for unique columns that cannot be NULL."""


def draft(catalog: Catalog, tables: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """Return the rules to add to ``tables``, in its form. Foreign keys get none, because they inherit theirs."""
    written = rules.read(tables)
    drafted: dict[Place, Rule] = {}
    while missing := (check := Check(catalog, written)).missing:
        waiting = {place for place, target in check.links if target not in check.rules}
        cut = {(key.table, column) for key in check.keys if key.target in written.empty for column in key.columns}
        relations = {table.name: table.relation for table in check.copied}
        for place in [place for place in missing if place not in waiting] or missing[:1]:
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
    name = re.sub(r"[\W_]+|(?<=[a-z])(?=[A-Z])", "_", column.name).lower()
    if _MIGRATION_TABLE.fullmatch(table) or _is_impersonal(name, column):
        yield Rule(Kind.KEEP)
    elif column.type in TEXTS and not column.is_enumerated:
        named = ((_EMAIL, Kind.EMAIL), (_NUMBER, Kind.DIGITS), (_NAME, Kind.NAME))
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
        return not _TRAIT.search(name)
    if column.category in ("D", "T"):
        return not _BIRTH.search(name)
    is_number = column.category == "N" or column.type == "uuid"
    return is_number and not any(words.search(name) for words in (_NUMBER, _BIRTH, _TRAIT, _MEASURE))
