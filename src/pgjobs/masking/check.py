"""Gives each column of a database its rule, or says why a masked copy cannot be made.

Invariant: a column has an expression only by a rule of its own, by that of the column that it references, or as an
integer or UUID in a key whose name is not personal. No other value is ever selected.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from pgjobs.masking import expressions, names
from pgjobs.masking.rules import EMPTY, Kind, Rule, Rules
from pgjobs.masking.tables import DATES, IDENTIFIERS, TEXTS, Catalog, Column, ForeignKey, Table

Place = tuple[str, str]
"""The names of a table and its column."""
UNIQUE_DIGITS = 16
NAMED = 10
"""Most columns in the message about missing rules."""
_OF_TEXT = (Kind.HASH, Kind.EMAIL, Kind.NAME, Kind.DIGITS)


class Check:
    """The rules applied to a catalog. ``copied`` are the tables that are not ``empty``."""

    def __init__(self, catalog: Catalog, rules: Rules) -> None:
        self._catalog, self._written = catalog, rules
        self.copied = [table for table in catalog.tables if table.name not in rules.empty]
        self.columns = {(table.name, column.name): column for table in self.copied for column in table.stored}
        self.rules = {place: rule for place in self.columns if (rule := rules.columns.get(place[0], {}).get(place[1]))}
        self.keys = [key for key in catalog.foreign_keys if key.table not in rules.empty and not self._is_cut(key)]
        self.links = [
            (place, target)
            for key in self.keys
            for column, referenced in key.columns.items()
            if (place := (key.table, column)) in self.columns and (target := (key.target, referenced)) in self.columns
        ]
        self._rooms = {place: column.length for place, column in self.columns.items()}
        self._ignore_case = {place for place, column in self.columns.items() if column.type == "citext"}
        self._inherit()
        in_keys = {(key.table, column) for key in self.keys for column in key.columns}
        for place, column in self.columns.items():
            is_surrogate = column.is_primary and not names.is_personal_key(column.name)
            if column.type in IDENTIFIERS and (is_surrogate or place in in_keys):
                self.rules.setdefault(place, Rule(Kind.KEEP))

    @property
    def missing(self) -> list[Place]:
        """The columns without a rule."""
        return [place for place in self.columns if place not in self.rules]

    def without_heirs(self, places: list[Place]) -> list[Place]:
        """Omit the columns that will inherit a rule once the column that they reference has one."""
        heirs = {place for place, target in self.links if target not in self.rules}
        return [place for place in places if place not in heirs]

    def obstacles(self) -> list[str]:
        """Return the reasons why no row may be sent, each with its fix."""
        unfit = ((place, self.fault(place, rule)) for place, rule in self.rules.items())
        return [
            *map(str, self._written.mistakes),
            *self._without_rule(),
            *self._unknown_names(),
            *(f"{'.'.join(place)} {fault}" for place, fault in unfit if fault),
            *self._broken_keys(),
        ]

    def expressions(self, table: Table) -> list[str]:
        """Return what to select for the table's stored columns. Call it only if there are no obstacles."""
        return [self.expression((table.name, column.name)) for column in table.stored]

    def expression(self, place: Place) -> str:
        room, ignores_case = self._rooms[place], place in self._ignore_case
        return expressions.masked(self.columns[place], self.rules[place], room=room, ignores_case=ignores_case)

    def fault(self, place: Place, rule: Rule) -> str:
        """Return why the column cannot have this rule, with the fix; empty if it can."""
        column, kind, room = self.columns[place], rule.kind, self._rooms[place]
        if (kind in _OF_TEXT and column.type not in TEXTS) or (kind is Kind.YEAR and column.type not in DATES):
            return f"has the type {column.declared}, which {kind} cannot mask. To fix: use keep, remove, value or sql"
        if column.is_unique and (kind in (Kind.NAME, Kind.VALUE, Kind.YEAR) or _gets_empty_value(column, rule)):
            fix = "use hash, email, digits or sql" if column.type in TEXTS else "use keep or sql"
            return f"is unique, and {kind} repeats values. To fix: {fix}"
        if _gets_empty_value(column, rule) and expressions.empty_value(column) is None:
            return f"cannot be NULL, and {column.declared} has no empty value. To fix: use value or sql"
        if kind in (Kind.HASH, Kind.EMAIL):
            needed = UNIQUE_DIGITS if column.is_unique else 1
            if expressions.hash_digits(rule, room) < needed:
                fix = "use hash, digits or sql" if kind is Kind.EMAIL else "use digits or sql"
                return f"has room for {room} characters, and {kind} needs {needed} hexadecimal digits. To fix: {fix}"
        if kind is Kind.VALUE and room is not None and len(rule.text) > room:
            return f"has room for {room} characters. To fix: shorten the value"
        return ""

    def _is_cut(self, key: ForeignKey) -> bool:
        """True if a column of the key becomes NULL, so that PostgreSQL does not check the others."""
        places = ((key.table, column) for column in key.columns)
        return any(self.rules.get(one) == Rule(Kind.REMOVE) and not self.columns[one].is_required for one in places)

    def _inherit(self) -> None:
        """Pass rules along the foreign keys. Both ends of a key must also get a result of the same length."""
        has_changed = True
        while has_changed:
            has_changed = False
            for place, target in self.links:
                if place not in self.rules and target in self.rules and self.rules[target].kind is not Kind.SQL:
                    self.rules[place], has_changed = self.rules[target], True
                if self._rooms[place] != self._rooms[target]:
                    shortest = min(filter(None, (self._rooms[place], self._rooms[target])))
                    self._rooms[place] = self._rooms[target] = shortest
                    has_changed = True
                if (place in self._ignore_case) != (target in self._ignore_case):
                    self._ignore_case |= {place, target}
                    has_changed = True

    def _without_rule(self) -> Iterator[str]:
        mistaken = {mistake.names for mistake in self._written.mistakes}
        if missing := [place for place in self.missing if not {place, place[:1]} & mistaken]:
            missing = self.without_heirs(missing) or missing
            listed = ", ".join(".".join(place) for place in missing[:NAMED]) + (", …" if missing[NAMED:] else "")
            count = "1 column has" if len(missing) == 1 else f"{len(missing)} columns have"
            fix = "add the missing rules to the source's spec.masking; pgherd masking drafts them"
            yield f"{count} no rule: {listed}. To fix: {fix}"

    def _unknown_names(self) -> Iterator[str]:
        tables = {table.name: table for table in self._catalog.tables}
        parents = {name: table.name for table in self._catalog.tables for name in table.partitions}
        for name, count in Counter(table.name for table in self._catalog.tables).items():
            if count > 1 and name not in self._written.empty:
                yield f"{name} is the name of {count} tables. To fix: rename one, or mark them as {EMPTY}"
        for name in (*self._written.columns, *sorted(self._written.empty)):
            if name not in tables:
                problem = f"is a partition of {parents[name]}" if name in parents else "is not a table"
                yield f"{name} {problem}. To fix: remove its rules"
                continue
            for column in self._written.columns.get(name, ()):
                if (name, column) not in self.columns:
                    problem = "is generated" if column in tables[name].columns else "does not exist"
                    yield f"{name}.{column} {problem}. To fix: remove its rule"

    def _broken_keys(self) -> Iterator[str]:
        for key in self.keys:
            if key.target in self._written.empty:
                fix = f"remove a column of that key that may be NULL, or mark {key.table} as {EMPTY}"
                yield f"{key.table}.{', '.join(key.columns)} references the empty table {key.target}. To fix: {fix}"
        for place, target in self.links:
            own, other = self.rules.get(place), self.rules.get(target)
            if own is None or other is None:
                continue
            reference = f"{'.'.join(place)} references {'.'.join(target)}"
            if own.kind is not other.kind:
                fix = "give it the same result with sql" if other.kind is Kind.SQL else "remove its own rule"
                yield f"{reference}, which has the rule {other.kind}. To fix: {fix}"
            elif _gets_empty_value(self.columns[place], own):
                yield f"{reference}, and cannot be NULL. To fix: give the referenced column another rule than remove"


def _gets_empty_value(column: Column, rule: Rule) -> bool:
    return rule.kind is Kind.REMOVE and column.is_required
