"""Says what a difference of an object means, and whether the user must accept it.

A difference needs acceptance if an application's statement can fail or give another result because of it, or if the
target allows what the source denies. One that affects only speed, administration or documentation is a note. An unknown
difference needs acceptance.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from typing import NamedTuple

from pgherd_instance.jobs.transfer.differences import privileges
from pgherd_instance.jobs.transfer.differences.catalogs import Row, unquoted
from pgherd_instance.jobs.transfer.differences.columns import Catalog
from pgherd_instance.jobs.transfer.differences.privileges import PUBLIC, Grants
from pgjobs.differences import Difference


class Verdict(NamedTuple):
    what: str
    consequence: str
    fix: str = ""
    needs_acceptance: bool = False


NamedVerdict = tuple[str, Verdict]
"""The name of an object with a verdict."""
AFTERWARDS = "at the target after the switch"
MISSING = Verdict("missing at the target", "Statements that use it fail", f"create it {AFTERWARDS}", True)
MISSING_BY_TYPE = {
    "publication": MISSING._replace(
        consequence="Its subscribers get no changes after the switch",
        fix=f"create it {AFTERWARDS} and subscribe again, or drop it at the source",
    ),
    "subscription": MISSING._replace(
        consequence="Its tables get no more changes", fix=f"create it {AFTERWARDS}, or drop it at the source"
    ),
}
INVALID = Verdict("invalid at the source, and not copied", "No query uses it", "drop it, or REINDEX it at the source")
FOREIGN_MEMBER = MISSING._replace(fix="detach it from its extension at the source: ALTER EXTENSION … DROP")
ADDED = Verdict("only at the target", "It belongs to the target's server, and stays")
ATTACHED = Verdict("only at the target", "It changes a moved table", "drop it at the target", True)
OF_TABLES = ("pg_attrdef", "pg_attribute", "pg_constraint", "pg_policy", "pg_rewrite", "pg_trigger")
TUNING = re.compile(r"att(storage|compression)|\w+stattarget|indisclustered|relam|pro(cost|rows)")
COMMENT = Verdict("the comment differs", "Only tools that show comments notice it", f"run COMMENT {AFTERWARDS}")
LABEL = Verdict(
    "the security label is not copied",
    "Rules that depend on it, such as masking, do not apply",
    f"load its provider and run SECURITY LABEL {AFTERWARDS}",
    needs_acceptance=True,
)
POSITION = Verdict(
    "has another position at the target",
    "SELECT * returns the columns in another order, and INSERT without a column list expects it",
    "name the columns in such statements",
    needs_acceptance=True,
)


def grouped(database: str, judged: Iterable[NamedVerdict]) -> list[Difference]:
    """Join the objects that differ in the same way. The user accepts each missing object by itself."""
    groups: dict[tuple[Verdict, str], list[str]] = {}
    for name, verdict in judged:
        groups.setdefault((verdict, name if verdict.what == MISSING.what else ""), []).append(name)
    return [
        Difference.of(database, names, one.what, one.consequence, one.fix, needs_acceptance=one.needs_acceptance)
        for (one, _), names in groups.items()
    ]


def tablespace(name: str) -> Verdict:
    return Verdict(f"in the tablespace {name} only at the source", "The target stores it in its default tablespace")


def unreadable(catalog: str, side: str, *, has_objects: bool) -> Verdict:
    what = f"not compared, because {catalog} of the {side} cannot be read"
    fix = "use a superuser in the URL"
    if has_objects and side == "source":
        consequence = "Hidden parts, such as passwords in options, are not copied"
        return Verdict(what, consequence, f"{fix}, or complete it {AFTERWARDS}", needs_acceptance=True)
    return Verdict(what, "A difference in this catalog would not be noticed", fix)


@dataclass(frozen=True)
class Judge:
    """Judges the catalog rows that differ.

    ``administrators`` are the source's roles whose rights no application depends on.
    """

    oldest: int
    administrators: Collection[str]

    def of_part(self, catalog: Catalog, old: Row | None, new: Row | None) -> Iterator[Verdict]:
        """Judge the rows of a catalog that describes the objects of another."""
        if catalog.name == "pg_description":
            yield COMMENT
        elif catalog.name == "pg_seclabel":
            yield LABEL if old else Verdict("has a security label only at the target", "Its provider may restrict it")
        elif old and new:
            yield from self.of_rows(catalog, old, new)
        else:
            yield _unknown(f"has a row in {catalog.name} only at the {'source' if old else 'target'}")

    def of_rows(self, catalog: Catalog, old: Row, new: Row) -> Iterator[Verdict]:
        for column, value in old.values.items():
            other = new.values[column]
            if column == catalog.privileges:
                yield from self._of_privileges(catalog, old, new)
            elif unquoted(_shown(value)) == unquoted(_shown(other)):
                continue
            elif column == catalog.owner:
                yield self._of_owner(catalog, value, other)
            else:
                yield _of_column(catalog, column, unquoted(_shown(value)), unquoted(_shown(other)))

    def _of_owner(self, catalog: Catalog, old: str, new: str) -> Verdict:
        what = f"owned by {old} at the source, and by {new} at the target"
        if catalog.name == "pg_extension":
            return Verdict(what, f"Only {new} can update or drop it")
        fix = f"let the target's user assign it (GRANT {old} TO {new}), and run ALTER … OWNER TO {old}"
        consequence = f"Only {new} can alter it, and views and SECURITY DEFINER functions use the rights of {new}"
        return Verdict(what, consequence, fix, old not in self.administrators)

    def _of_privileges(self, catalog: Catalog, old: Row, new: Row) -> Iterator[Verdict]:
        owners = {row.values.get(catalog.owner, "") for row in (old, new)}
        before, after = (
            privileges.without(privileges.parse(row.values[catalog.privileges], self.oldest), owners)
            if len(owners) > 1
            else privileges.parse(row.values[catalog.privileges], self.oldest)
            for row in (old, new)
        )
        for role, words in privileges.by_role(before - after).items():
            yield lost(role, words, needs_acceptance=role not in self.administrators)
        for role, words in privileges.by_role(after - before).items():
            # Named roles get them from default privileges that were set up at the target.
            yield gained(role, words, needs_acceptance=role == PUBLIC and old.name != "schema public")


def of_provided(old: tuple[Grants, Grants], new: tuple[Grants, Grants], *, is_same_version: bool) -> Iterator[Verdict]:
    """Judge what was granted and revoked on an object of PostgreSQL or an extension. Another version may lack it."""
    for role, words in privileges.by_role(old[0] - new[0]).items():
        yield lost(role, words, needs_acceptance=False)
    for role, words in privileges.by_role(old[1] - new[1]).items():
        yield gained(role, words, needs_acceptance=is_same_version)
    for role, words in privileges.by_role(new[0] - old[0]).items():
        yield gained(role, words, needs_acceptance=False)
    for role, words in privileges.by_role(new[1] - old[1]).items():
        yield lost(role, words, needs_acceptance=False)


def lost(role: str, words: str, *, needs_acceptance: bool) -> Verdict:
    fix = f"run GRANT {words} ON … TO {role} at the target, as the owner or a superuser"
    return Verdict(f"{role} has {words} only at the source", "Statements that need it fail", fix, needs_acceptance)


def gained(role: str, words: str, *, needs_acceptance: bool) -> Verdict:
    fix = f"run REVOKE {words} ON … FROM {role} at the target" if needs_acceptance else ""
    return Verdict(f"{role} has {words} only at the target", "The target allows more", fix, needs_acceptance)


def _of_column(catalog: Catalog, column: str, old: str, new: str) -> Verdict:
    values = f"{old} at the source, and {new} at the target"
    if column == "reltablespace" and old != "null":
        return tablespace(old)
    if column == "attnum":
        return POSITION
    if column == "extversion":
        if [int(part) for part in re.findall(r"\d+", new)] >= [int(part) for part in re.findall(r"\d+", old)]:
            return Verdict(f"version {values}", "The target has the default version of its server")
        fix = "use a target that has the source's version"
        return Verdict(f"version {values}", "Functions of the newer version are missing", fix, needs_acceptance=True)
    what = f"{catalog.name}.{column} " + ("differs" if catalog.is_opaque(column) else f"is {values}")
    if TUNING.fullmatch(column) or column == "reltablespace":
        return Verdict(what, "Only storage or speed can change", f"alter it {AFTERWARDS}")
    return _unknown(what)


def _unknown(what: str) -> Verdict:
    fix = "compare its definitions with psql, and alter it on one side"
    return Verdict(what, "It may behave in another way", fix, needs_acceptance=True)


def _shown(value: object) -> str:
    if isinstance(value, list):
        return "{" + ", ".join(map(_shown, value)) + "}"
    if value is None:
        return "null"
    return str(value).lower() if isinstance(value, bool) else str(value)
