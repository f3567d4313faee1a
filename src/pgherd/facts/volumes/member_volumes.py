"""The members' data volumes: the names of their claims, and which of them has the newest data.

The operator cannot inspect a volume without starting PostgreSQL on it. So the last leader's claim gets a :class:`Mark`
before that member stops (:mod:`pgherd.plan.stopping.last_leader`).

Only this module uses the annotations of a mark. They must not change: users are told to remove them, and an
operator of an earlier version must still understand them after a downgrade. Those operators wrote subsets
of them, which are read as the same marks. Pods never read them.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property
from itertools import count

from pgherd.facts.objects.config_and_storage import PersistentVolumeClaim
from pgherd.facts.volumes.volume_kinds import DATA, VolumeKind
from pgjobs.keys import LAST_LEADER_NUMBER, STARTING, STARTS_ALONE, SWITCHOVER_POSTPONED


@dataclass(frozen=True)
class Mark:
    """The record on a claim that its member was the last leader. The highest ``number`` of a cluster wins.

    ``starts_alone``: this is member 0, and no member has led since. Without it, a mark on member 0 only overrules
    older marks.
    ``switchover_postponed``: a deletion still has to switch over from this member to member 0.
    """

    number: int = 0
    starts_alone: bool = False
    switchover_postponed: bool = False


@dataclass(frozen=True)
class FirstToStart:
    """The members that start before all others, which are the lowest ``count`` ordinals.

    ``is_newest``: member 0 is known to have every row, so it starts alone. Otherwise any of them may be the newest.
    ``refusal``: why starting them without Patroni's state would lose rows, and what the user can do.
    """

    count: int
    is_newest: bool = False
    refusal: str = ""


@dataclass(frozen=True)
class MemberVolumes:
    """A cluster's volumes of one kind. ``labeled`` has all claims with the cluster's labels, by name."""

    cluster: str
    labeled: Mapping[str, PersistentVolumeClaim] = field(default_factory=dict)
    kind: VolumeKind = DATA

    @staticmethod
    def claim_name(member: str) -> str:
        """Return the name that the StatefulSet gives to a member's data claim."""
        return DATA.claim_name(member)

    def ordinal_of(self, claim_name: str) -> int | None:
        """Return the ordinal of the member that uses a claim of this name; None if no member of this cluster does."""
        match = re.fullmatch(f"{re.escape(self._prefix)}([0-9]+)", claim_name)
        return int(match[1]) if match else None

    def claim_of(self, member: str) -> PersistentVolumeClaim | None:
        """Return a member's claim, even if it is being deleted."""
        return self.labeled.get(self.kind.claim_name(member))

    @property
    def claims(self) -> Mapping[str, PersistentVolumeClaim]:
        """Name → claim, sorted. This includes claims that are being deleted, and copies with a longer name."""
        return {name: claim for name, claim in sorted(self.labeled.items()) if name.startswith(self._prefix)}

    @cached_property
    def retained(self) -> Mapping[int, PersistentVolumeClaim]:
        """Ordinal of a member → its claim, unless that is being deleted."""
        ordinals = ((self.ordinal_of(name), claim) for name, claim in self.claims.items())
        return {ordinal: claim for ordinal, claim in ordinals if ordinal is not None and not claim.metadata.deleting}

    @cached_property
    def marks(self) -> Mapping[int, Mark]:
        """Ordinal of a member → the mark on its claim."""
        marks = {ordinal: _read_mark(ordinal, claim.metadata.annotations) for ordinal, claim in self.retained.items()}
        return {ordinal: mark for ordinal, mark in marks.items() if mark is not None}

    @property
    def await_leader(self) -> bool:
        """True if a claim records that no member has led since the cluster was stopped."""
        is_starting = any(STARTING in claim.metadata.annotations for claim in self.retained.values())
        return is_starting or self.first_to_start().is_newest

    def winning_number(self, ordinal: int) -> int:
        """Return the lowest number that overrules the marks of all other members."""
        return max((mark.number + 1 for other, mark in self.marks.items() if other != ordinal), default=0)

    def first_to_start(self) -> FirstToStart:
        """Return which members start first in a stopped cluster. A StatefulSet cannot skip an ordinal."""
        if 0 in self.marks and self.marks[0].starts_alone:
            return FirstToStart(1, is_newest=True, refusal=self._refusal())
        return FirstToStart(next(one for one in count() if one not in self.retained), refusal=self._refusal())

    def _refusal(self) -> str:
        first = f"{self._prefix}0"
        if self.retained and 0 not in self.retained:
            claims = ", ".join(f"{self._prefix}{ordinal}" for ordinal in sorted(self.retained))
            return (
                f"{claims} remain from an earlier cluster, but {first} is missing: member 0 would create an empty "
                f"database, and those with data could not join it. Make a copy of that volume named {first}, or delete "
                "these claims to start empty"
            )
        last = max(self.marks, key=lambda ordinal: (self.marks[ordinal].number, -ordinal), default=0)
        if last == 0:
            return ""
        # An older mark would take over from the removed one, and name a volume that lacks rows.
        marked = ", ".join(f"{self._prefix}{ordinal}" for ordinal in sorted(self.marks) if ordinal)
        return (
            f"{self.cluster}-{last} was the leader when the earlier cluster was deleted. Member 0 starts first and may "
            f"lack rows. Replace {first} with a copy of {self._prefix}{last}, or accept the loss: with pgherd's image, "
            f"{self.cluster}-{last} sets those rows aside when it joins, and you can read them there. "
            "Set numberOfInstances to 1 for the first start. "
            f"Then remove the annotation {LAST_LEADER_NUMBER} from {marked}"
        )

    @property
    def _prefix(self) -> str:
        return self.kind.claim_name(f"{self.cluster}-")


def mark_changes(claim: PersistentVolumeClaim, mark: Mark | None) -> dict[str, str | None]:
    """Return the merge patch of the claim's annotations that gives it this mark, or none."""
    desired = {
        LAST_LEADER_NUMBER: str(mark.number) if mark else None,
        STARTS_ALONE: "true" if mark and mark.starts_alone else None,
        SWITCHOVER_POSTPONED: "true" if mark and mark.switchover_postponed else None,
    }
    return {key: value for key, value in desired.items() if claim.metadata.annotations.get(key) != value}


def _read_mark(ordinal: int, annotations: Mapping[str, str]) -> Mark | None:
    """Decode a mark.

    Operators of earlier versions wrote no number at hibernation, or at a deletion with member 0 leading.
    """
    number, starts_alone = annotations.get(LAST_LEADER_NUMBER, ""), ordinal == 0 and STARTS_ALONE in annotations
    if not number.isdecimal() and not starts_alone:
        return None
    return Mark(int(number) if number.isdecimal() else 0, starts_alone, SWITCHOVER_POSTPONED in annotations)
