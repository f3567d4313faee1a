"""Decides which member of a cluster may lead. The right belongs to data, not to a name.

Patroni knows by name who has all commits: the holder of the lock, and the synchronous standbys. A member keeps its name
when its volume returns empty or from a snapshot. So a member is *unproven* from the replacement of its data until it
leads, or reaches a position that a leader has reported since.

Invariant: no member leads while another volume holds a commit that it lacks, unless Patroni's rules among proven
members allow that, or the user chose it.

Each member asks :func:`right_of` before it races for the lock. The first matching row applies:

=====================================================  ==========================================
The member                                             Right
=====================================================  ==========================================
was named in a failover by the user                    Patroni decides
has a grant for this vacancy, and the grant's WAL      It takes the lock
is proven                                              Patroni decides
is unproven                                            None. It does not race, and it has no vote
=====================================================  ==========================================

If no member wins, each one reports, and the operator asks :func:`compare`:

=====================================================  ==========================================
The reports                                            Outcome
=====================================================  ==========================================
show no unproven member                                Patroni decides, or else the user
lack a member, or are of different vacancies           Wait
have no position, or only such before a backup that    Wait for the restore from the archive
a member is restoring
have positions on competing timelines                  The user decides
otherwise                                              A grant for the highest position
=====================================================  ==========================================
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any

from pgjobs.writer import End, Position

TAG = "unproven"
"""Tag of a member whose data is unproven."""
STATUS_KEY = "election"
"""Key of a member's :class:`Report` in its ``GET /patroni``."""


@dataclass(frozen=True)
class Report:
    """What a member holds while the lock is free. ``position`` is None if it has none of the cluster's data.

    ``vacancy`` identifies the time without a leader. It changes whenever a member has led, and it is read before the
    position. So reports with the same vacancy together have all WAL.
    """

    vacancy: str
    is_proven: bool = False
    position: Position | None = None
    restores: tuple[int, int] = (0, 0)
    """The timeline and LSN at which the backup begins that the member is restoring."""


EMPTY = Report("")
"""Stands for a member that runs no Patroni, and is known to have no volume, or only other data."""


@dataclass(frozen=True)
class Grant:
    """The right to lead in one vacancy, for a member whose WAL reaches ``end``."""

    vacancy: str
    end: End


class Right(Enum):
    NONE = auto()
    PATRONI_DECIDES = auto()
    GRANTED = auto()


def right_of(own: Report, grant: Grant | None, *, is_chosen_by_user: bool) -> Right:
    """Return a member's right to take the free lock."""
    if is_chosen_by_user:
        return Right.PATRONI_DECIDES
    if grant and grant.vacancy == own.vacancy and own.position and own.position.reaches(grant.end):
        return Right.GRANTED
    return Right.PATRONI_DECIDES if own.is_proven else Right.NONE


@dataclass(frozen=True)
class Comparison:
    """The result of a needed comparison. Only ``grant`` allows ``newest`` to lead.

    ``newest`` has the highest position so far. ``missing`` have yet to report or to restore. ``competing`` have a
    history that ``newest`` does not continue.
    """

    unproven: tuple[str, ...]
    newest: str = ""
    missing: tuple[str, ...] = ()
    competing: tuple[str, ...] = ()
    grant: Grant | None = None


def compare(reports: Mapping[str, Report | None]) -> Comparison | None:
    """Compare all members that have a pod or a volume. Return None if Patroni's rules are enough."""
    known = {name: report for name, report in sorted(reports.items()) if report is not None}
    vacancies = [report.vacancy for report in known.values() if report != EMPTY]
    unproven = tuple(name for name, report in known.items() if not report.is_proven)
    if not vacancies or not unproven:
        return None
    vacancy = max(vacancies, key=vacancies.count)
    current = {name: report for name, report in known.items() if report.vacancy == vacancy or report == EMPTY}
    missing = tuple(name for name in sorted(reports) if name not in current)
    positions = {name: report.position for name, report in current.items() if report.position is not None}
    if not positions:
        return Comparison(unproven, missing=missing)
    newest = max(positions, key=lambda name: (positions[name], current[name].is_proven))
    competing = tuple(name for name, position in positions.items() if not _supersedes(positions[newest], position))
    # A member that has not reached a backup has met a gap in the archive, so it cannot replay what follows.
    reached = (positions[newest].timeline, positions[newest].lsn)
    missing += tuple(name for name, report in current.items() if report.restores > reached)
    grant = None if missing or competing else Grant(vacancy, positions[newest].end)
    return Comparison(unproven, newest, missing, competing, grant)


def _supersedes(newest: Position, other: Position) -> bool:
    """True if both have one history. A promotion has already given up the WAL beyond its fork."""
    return newest.reaches(other.end) or newest.descends_from(other)


def parse_report(fields: Any) -> Report | None:
    """Decode the JSON form of a report; None if it is anything else."""
    try:
        position = None
        if fields["position"] is not None:
            identifier, timeline, lsn, ancestors = fields["position"]
            forks = tuple((int(number), int(fork)) for number, fork in ancestors)
            position = Position(int(identifier), int(timeline), int(lsn), forks)
        first_timeline, first_lsn = map(int, fields["restores"])
        report = Report(str(fields["vacancy"]), fields["is_proven"] is True, position, (first_timeline, first_lsn))
        return report if report.vacancy else None
    except (KeyError, TypeError, ValueError):
        return None


def parse_grant(fields: Any) -> Grant | None:
    """Decode the JSON form of a grant; None if it is anything else."""
    try:
        return Grant(str(fields["vacancy"]), End(*map(int, fields["end"])))
    except (KeyError, TypeError, ValueError):
        return None
