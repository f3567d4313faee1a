"""What differs between the source and the target of an import or export."""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Iterable, Sequence

import msgspec

NAMED = 3
"""Objects that a difference names in its text."""


class Difference(msgspec.Struct, frozen=True, kw_only=True):
    """One way in which the target differs. It never contains a password, an option or the value of a stored setting.

    ``database`` is the name at the source; it is empty for roles. ``objects`` are all that differ in this way, each as
    ``KIND NAME``, and ``object`` names the first of them. Without ``needs_acceptance``, the difference is only a note.
    """

    id: str
    database: str
    object: str
    what: str
    consequence: str
    fix: str
    needs_acceptance: bool
    objects: tuple[str, ...] = ()

    @classmethod
    def of(
        cls, database: str, objects: Sequence[str], what: str, consequence: str, fix: str, *, needs_acceptance: bool
    ) -> Difference:
        """The id is the same in each comparison. It changes with the objects, so an acceptance covers no new one."""
        objects = sorted(set(objects))
        more = f" and {len(objects) - NAMED} more" if len(objects) > NAMED else ""
        return cls(
            id=hashlib.sha256("\0".join((database, what, *objects)).encode()).hexdigest()[:8].translate(_LETTERS),
            database=database,
            object=", ".join(objects[:NAMED]) + more,
            what=what,
            consequence=consequence,
            fix=fix,
            needs_acceptance=needs_acceptance,
            objects=tuple(objects),
        )

    @property
    def problem(self) -> str:
        place = f" in database {self.database}" if self.database and self.object != f"database {self.database}" else ""
        return f"{self.object}{place}: {self.what}. {self.consequence}"

    def __str__(self) -> str:
        return f"{self.problem}. To fix: {self.fix}" if self.fix else self.problem


_LETTERS = str.maketrans("0123456789", "ghjkmnpqrs")
"""YAML would read an id such as 12345678 or 1234e567 as a number."""


class Comparison(msgspec.Struct, frozen=True, kw_only=True):
    """All differences at the time ``at`` (UTC). Those that need acceptance come first."""

    at: str
    differences: tuple[Difference, ...]


def unaccepted(differences: Iterable[Difference], accepted: Collection[str]) -> list[Difference]:
    """Return the differences that prevent the switch."""
    return [one for one in differences if one.needs_acceptance and one.id not in accepted]
