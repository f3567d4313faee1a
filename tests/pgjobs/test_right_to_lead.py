"""Searches all interleavings of faults, commits, reports and elections in a synchronous cluster of three members.

The members and the operator decide with the real functions. Patroni and PostgreSQL are a model. In its WAL, a digit
starts a timeline, a letter is a commit, and "-" is a long write that is never acknowledged.
"""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from functools import cache
from itertools import product
from typing import NamedTuple

import pytest

from pgjobs.right_to_lead import EMPTY, Comparison, Grant, Report, Right, compare, parse_grant, parse_report, right_of
from pgjobs.writer import Position
from tests.support.safety.interleavings import search

MEMBERS = (0, 1, 2)
IDENTIFIER = 7


class Site(NamedTuple):
    wal: tuple[str, ...] = ("1", "1", "1")
    up: frozenset[int] = frozenset(MEMBERS)
    unproven: frozenset[int] = frozenset()
    lock: int | None = 0
    is_leading: bool = True
    sync: tuple[int, ...] = (0, 1)
    """Patroni's synchronous state: the last leader and its synchronous standby."""
    timeline: int = 1
    reports: tuple[Report | None, ...] = (None, None, None)
    """What the operator has read so far. It may be arbitrarily slow."""
    sent: tuple[int, Grant] | None = None
    """A grant on its way. It may arrive arbitrarily late, and at any later pod of that member."""
    owed: frozenset[str] = frozenset()
    """The acknowledged commits that some volume has held ever since."""
    writes: int = 0
    faults: int = 0


@cache
def position(wal):
    if not wal:
        return None
    timeline, lsn, ancestors = 1, 0, []
    for entry in wal[1:]:
        if entry.isdigit():
            ancestors.append((timeline, lsn))
            timeline = int(entry)
        lsn += 10 if entry == "-" else 1
    return Position(IDENTIFIER, timeline, lsn, tuple(ancestors))


def put(values, index, value):
    return (*values[:index], value, *values[index + 1 :])


@dataclass(frozen=True)
class Members:
    faults: int
    writes: int
    notices_replacement: bool = True
    start = Site()

    def steps(self, site):
        if site.faults < self.faults:
            yield from ((label, after._replace(faults=site.faults + 1), False) for label, after in self.failures(site))
        for member in MEMBERS:
            if member not in site.up:
                yield f"{member} starts", site._replace(up=site.up | {member}), True
        yield from self.service(site) if site.is_leading else self.election(site)

    def failures(self, site):
        for hit in ((0,), (1,), (2,), MEMBERS):
            down = site._replace(up=site.up.difference(hit), is_leading=site.is_leading and site.lock not in hit)
            yield f"{hit} down", down
            replaced = down._replace(unproven=site.unproven.union(hit if self.notices_replacement else ()))
            kept = [range(0 if one in hit else len(wal), len(wal) + 1) for one, wal in enumerate(site.wal)]
            for lengths in [(0, 0, 0)] if hit == MEMBERS else product(*kept):
                wal = tuple(one[:length] for one, length in zip(site.wal, lengths, strict=True))
                yield f"{hit} replaced {wal}", replaced._replace(wal=wal, owed=site.owed.intersection("".join(wal)))

    def service(self, site):
        leader = site.sync[0]
        if site.writes < self.writes:
            written = site._replace(writes=site.writes + 1)
            yield "long write", written._replace(wal=put(site.wal, leader, site.wal[leader] + "-")), False
            if site.up.issuperset(site.sync) and site.unproven.isdisjoint(site.sync):
                commit = "xyz"[site.writes]
                wal = tuple(site.wal[leader] + commit if one in site.sync else site.wal[one] for one in MEMBERS)
                yield "commit", written._replace(wal=wal, owed=site.owed | {commit}), False
        if not site.up.difference(site.unproven).issuperset(site.sync):
            yield "the leader continues alone", site._replace(sync=(leader,)), True
        for member in site.up - {leader}:
            current = site._replace(wal=put(site.wal, member, site.wal[leader]), unproven=site.unproven - {member})
            yield f"{member} catches up", current, True
            if len(site.sync) == 1 and current == site:
                yield f"{member} is synchronous", site._replace(sync=(leader, member)), True

    def election(self, site):
        if site.lock is not None:
            yield "the lock is free", site._replace(lock=None), True
        for member in site.up:
            if not site.wal[member]:
                yield f"{member} restores the archive", site._replace(wal=put(site.wal, member, "1")), True
            elif self.wins(site, member):
                yield f"{member} leads", self.promote(site, member), True
        if site.lock is None:
            yield from self.operator(site)

    def operator(self, site):
        """The operator reads the members one after another, and may begin again at any time."""
        if None not in site.reports:
            comparison = compare({str(one): report for one, report in enumerate(site.reports)})
            sent = (int(comparison.newest), comparison.grant) if comparison and comparison.grant else None
            yield "the operator compares", site._replace(reports=Site().reports, sent=sent), True
        elif (member := site.reports.index(None)) in site.up:
            report = self.report(site, member)
            yield f"{member} reports", site._replace(reports=put(site.reports, member, report)), True

    def report(self, site, member):
        return Report(str(site.timeline), member not in site.unproven, position(site.wal[member]))

    def wins(self, site, member):
        grant = site.sent[1] if site.sent and site.sent[0] == member else None
        right = right_of(self.report(site, member), grant, is_chosen_by_user=False)
        if site.lock is not None or right is not Right.PATRONI_DECIDES:
            return site.lock in (None, member) and right is not Right.NONE
        # Patroni ignores a previous leader that is ahead.
        rivals = (one for one in site.sync[1:] if one in site.up - site.unproven)
        return member in site.sync and all(len(site.wal[one]) <= len(site.wal[member]) for one in rivals)

    def promote(self, site, member):
        wal = put(site.wal, member, f"{site.wal[member]}{site.timeline + 1}")
        leading = site._replace(wal=wal, timeline=site.timeline + 1, lock=member, is_leading=True)
        return leading._replace(sync=(member,), unproven=site.unproven - {member})

    def violation(self, site):
        is_complete = not site.is_leading or site.owed.issubset(site.wal[site.sync[0]])
        return "" if is_complete else "the leader lacks a commit that a volume holds"

    def is_goal(self, site):
        if site.is_leading:
            return len(set(site.wal)) == 1 and not site.unproven
        comparison = compare({str(one): self.report(site, one) for one in MEMBERS})
        return comparison is not None and bool(comparison.competing)  # the user decides


@pytest.mark.parametrize(
    "model", [Members(faults=1, writes=2), pytest.param(Members(faults=2, writes=1), marks=pytest.mark.long)]
)
def test_no_commit_is_discarded_and_a_leader_returns(model):
    assert search(model).problem == ""


def test_the_search_finds_the_loss_if_a_name_keeps_its_rights():
    problem = search(Members(faults=1, writes=1, notices_replacement=False)).problem
    assert problem.startswith("the leader lacks a commit that a volume holds")


def at(wal, *, is_proven=True, vacancy="a"):
    return Report(vacancy, is_proven, position(wal))


def test_a_later_timeline_wins_against_more_wal():
    comparison = compare({"old": at("1x-"), "new": at("1x2y"), "empty": at("", is_proven=False)})
    assert comparison == Comparison(("empty",), "new", grant=Grant("a", position("1x2y").end))


@pytest.mark.parametrize("other", ["1x2y", "1xy3"])
def test_competing_timelines_wait_for_the_user(other):
    comparison = compare({"one": at("1x3zz"), "other": at(other), "empty": EMPTY})
    assert comparison == Comparison(("empty",), "one", competing=("other",))


@pytest.mark.parametrize(("backup", "missing"), [((1, 1), ()), ((1, 2), ("0",)), ((2, 1), ("0",))])
def test_a_restore_is_awaited_only_if_no_member_has_reached_its_backup(backup, missing):
    comparison = compare({"0": Report("a", restores=backup), "1": at("1x")})
    assert (comparison.missing, comparison.grant is None) == (missing, bool(missing))


def test_a_report_of_another_vacancy_is_missing():
    comparison = compare({"0": at("1", is_proven=False), "1": at("1x"), "2": at("1", vacancy="b"), "3": None})
    assert comparison == Comparison(("0",), "1", missing=("2", "3"))


@pytest.mark.parametrize("reports", [{"0": None, "1": at("1x")}, {"0": EMPTY, "1": None}])
def test_nothing_is_compared_without_an_unproven_member_and_a_report(reports):
    assert compare(reports) is None


@pytest.mark.parametrize(
    ("own", "right"),
    [
        (at("1xy", is_proven=False), Right.GRANTED),
        (at("1xy", is_proven=False, vacancy="b"), Right.NONE),
        (at("1x", is_proven=False), Right.NONE),
        (at("1x2yz", is_proven=False), Right.NONE),
        (at("1x"), Right.PATRONI_DECIDES),
    ],
)
def test_a_grant_holds_only_for_its_vacancy_and_its_wal(own, right):
    assert right_of(own, Grant("a", position("1xy").end), is_chosen_by_user=False) is right


def test_the_user_can_choose_an_unproven_member():
    assert right_of(at("1", is_proven=False), None, is_chosen_by_user=True) is Right.PATRONI_DECIDES


def test_reports_and_grants_survive_json():
    report, grant = at("1x2y"), Grant("a", position("1x2y").end)
    assert parse_report(json.loads(json.dumps(asdict(report)))) == report
    assert parse_grant(json.loads(json.dumps(asdict(grant)))) == grant


@pytest.mark.parametrize("fields", [None, "text", [], {}, {"vacancy": "a", "is_proven": True, "position": 5, "end": 5}])
def test_anything_else_is_no_report_and_no_grant(fields):
    assert (parse_report(fields), parse_grant(fields)) == (None, None)
