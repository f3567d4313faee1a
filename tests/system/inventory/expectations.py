"""The format of a way's expectations, and the verdict on two inventories."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from tests.system.inventory.inventory import Difference, Inventory, compare, part_of
from tests.system.inventory.parts import PARTS, Part, everything


@dataclass(frozen=True)
class Differs:
    """A difference that a way makes on purpose, and that its command names first."""

    part: str
    """The name of a part, or the empty string for items outside the fixture, such as the manifest's roles."""
    manual: str
    """A sentence for the manual's table, such as "Subscriptions are disabled." Equal sentences are printed once."""
    named: str
    """A regular expression that must occur in the command's output, in which all white space is one blank."""
    keys: str = ""
    """A regular expression for the keys that may differ. By default, all of the part may."""
    is_certain: bool = True
    """True if the difference must occur whenever the part is installed, so that the manual lists nothing outdated."""

    def covers(self, difference: Difference) -> bool:
        return difference.part == self.part and re.search(self.keys, difference.key) is not None


@dataclass(frozen=True)
class Refuses:
    """A part for which a way does not begin. ``named`` is a regular expression for the refusal."""

    part: str
    named: str
    manual: str = ""
    """The manual's words, if the part's title is not exact."""


@dataclass(frozen=True)
class Way:
    """A way that data travels. It carries each part unchanged, except as stated here."""

    title: str
    """The first cell of its row in the manual."""
    page: str
    """The link to its page, relative to ``docs``."""
    differs: tuple[Differs, ...] = ()
    refuses: tuple[Refuses, ...] = ()
    machinery: str = ""
    """A regular expression for the keys of pgherd's own objects, such as the publication that serves a rollback."""
    untested: Mapping[str, str] = field(default_factory=dict)
    """Part → the reason why this way's test cannot have it. The manual names these parts."""

    def __post_init__(self) -> None:
        named = {*(one.part for one in (*self.differs, *self.refuses)), *self.untested}
        assert named <= {"", *PARTS}, f"{self.title}: no such parts: {named - set(PARTS)}"

    def parts(self, major: int, *, without: tuple[str, ...] = ()) -> tuple[Part, ...]:
        """Return the parts with which the way must succeed, for a source of this major version."""
        return everything(major, without=(*without, *(one.part for one in self.refuses), *self.untested))

    def faults(self, before: Inventory, after: Inventory, said: str) -> list[str]:
        """Return what breaks the expectations. ``said`` is the command's output before it began, or before it asked."""
        differences = [one for one in compare(before, after) if not self._is_machinery(one)]
        faults = [str(one) for one in differences if not any(known.covers(one) for known in self.differs)]
        installed = {part_of(key) for key in before}
        for known in self.differs:
            found = [one.key for one in differences if known.covers(one)]
            if found and not _occurs(known.named, said):
                faults.append(f"[{known.part or 'no part'}] the command did not say /{known.named}/ about {found}")
            if not found and known.is_certain and known.part and known.part in installed:
                faults.append(f"[{known.part}] is carried, but the manual says: {known.manual}")
        return faults

    def judge(self, before: Inventory, after: Inventory, said: str) -> None:
        """Fail with all :meth:`faults`."""
        faults = self.faults(before, after, said)
        assert not faults, "\n".join([f"{self.title}:", *faults, "The command said:", said])

    def judge_refusal(self, said: str, *parts: str) -> None:
        """Fail unless the refusal names these parts, by default all that the way refuses."""
        assert set(parts) <= {one.part for one in self.refuses}
        expected = [one for one in self.refuses if not parts or one.part in parts]
        unnamed = [one.part for one in expected if not _occurs(one.named, said)]
        assert not unnamed, f"{self.title} does not refuse {unnamed}. The command said:\n{said}"

    def _is_machinery(self, difference: Difference) -> bool:
        return bool(self.machinery and re.search(self.machinery, difference.key))


def _occurs(pattern: str, said: str) -> bool:
    return re.search(pattern, " ".join(said.split())) is not None
