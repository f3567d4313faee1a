"""Selection of the backups for a recovery target, or of the nearest possible target.

Pure. A backup can reach a target if it finished before the target, its chain is sound, the target timeline contains
its end, and no WAL segment in between is missing. Finish times come from the backup's metadata, because object
timestamps change when a bucket is copied. An impossible target is rejected before anything is downloaded; PostgreSQL
would notice only after hours.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime

from pgarchive.contents import Branch, Contents, Run
from pgarchive.history import TICK
from pgarchive.locate import LATEST, Refusal, locate, periods
from pgarchive.names import Timeline
from pgarchive.sentinel import Backup
from pgjobs.values import format_lsn

NO_BACKUP_YET = Refusal("the cluster's latest data has no backup yet", "name a time, or wait for that backup")

SHOWN = 3
"""The most problems that one message names."""
REPLAY_RATE = 100 * 2**20
"""Bytes of fetched WAL that a server replays in a second, as in ``benchmarks/recovery.py``."""
MEASURABLE = 2**30
"""Bytes from which the duration of a backup tells the speed of the store and the disk."""


@dataclass(frozen=True)
class Target:
    """A recovery target. Without ``time``, ``lsn`` or ``immediate``, it is the end of the archived WAL.

    ``timeline`` is None for the latest one. ``immediate`` stops as soon as the backup is consistent. A restore point
    (``name``) or ``transaction`` also needs ``lsn``, which ``target_search`` finds. ``inclusive`` stops just after the
    target instead of just before it. ``backup`` names the only backup to use.
    """

    time: datetime | None = None
    lsn: int | None = None
    name: str = ""
    transaction: int | None = None
    immediate: bool = False
    timeline: int | None = None
    inclusive: bool = True
    backup: str = ""

    @property
    def is_limited(self) -> bool:
        """True if recovery stops before the end of the archived WAL."""
        return self.time is not None or self.lsn is not None or self.immediate

    def __str__(self) -> str:
        place = f" on timeline {self.timeline}" if self.timeline else ""
        if self.time is not None:
            return f"{self.time.astimezone(UTC).isoformat()}{place}"
        if self.name:
            return f"restore point {self.name}{place}"
        if self.transaction is not None:
            return f"transaction {self.transaction}{place}"
        if self.lsn is not None:
            return f"position {format_lsn(self.lsn)}{place}"
        return ("the end of a backup" if self.immediate else "the end of the archive") + place


@dataclass(frozen=True)
class Choice:
    """``chain``: the backups to restore, the full one first. ``timeline``: the one that recovery has to follow."""

    chain: tuple[Backup, ...]
    timeline: Timeline
    wal_size: int = 0
    """Estimated bytes of WAL to replay; 0 if unknown."""
    avoided: tuple[str, ...] = field(default=(), compare=False)
    """The problems of the backups that were passed over."""
    doubt: str = ""
    """The problem of the chosen backup, if it was named or there is no better one."""
    last_commit: datetime | None = None
    """The last commit that recovery replays. A recovery to the end also gets what is archived meanwhile."""
    last_commit_lsn: int = 0
    beyond: int | None = None
    """The LSN of the first record that is known to be after the target."""
    last_needed: str = ""
    """The last WAL file that recovery needs. Empty for the end of the archive."""
    substitutes: Mapping[str, bytes] = field(default_factory=dict, repr=False)
    """The content that recovery gets in place of unreadable WAL files."""

    @property
    def report(self) -> str:
        """One line for the user, for a choice that ``target_search`` has completed."""
        backup = self.chain[-1]
        began = f"before {backup.started.isoformat()}"
        commit = f"at {self.last_commit.isoformat()}" if self.last_commit else began
        facts = [f"backup {backup.name}, last commit {commit}"]
        facts += [f"passed over a backup: {problem}" for problem in self.avoided[:SHOWN]]
        facts += [f"the data may be corrupt: {self.doubt}"] if self.doubt else []
        return "; ".join(facts)

    @property
    def seconds(self) -> float:
        """The expected duration. A restore moves the same files as the backups did, and the WAL at their speed."""
        taken = [(one.finished - one.started).total_seconds() for one in self.chain]
        size = self.chain[0].uncompressed_size
        fetching = taken[0] / size if size >= MEASURABLE else 0
        return sum(taken) + self.wal_size * (fetching + 1 / REPLAY_RATE)


@dataclass(frozen=True)
class Impossible:
    """``nearest`` is the closest target that is possible, None when the archive can restore nothing."""

    reason: str
    nearest: Target | None = None
    fix: str = field(default="", compare=False)

    def __str__(self) -> str:
        fix = f". To fix: {self.fix}" if self.fix else ""
        return self.reason + fix + (f"; the nearest possible target is {self.nearest}" if self.nearest else "")


@dataclass(frozen=True)
class Window:
    """A recovery window: any point in time from ``start`` to ``end`` can be restored.

    ``backup`` is its oldest backup. ``start_lsn`` and ``end_lsn`` are the same bounds as LSNs. ``missing`` is the WAL
    file whose lack ends the window, although later ones are archived. A ``kept`` window is what the retention has left
    of permanent backups, so the gap after it is no damage.
    """

    start: datetime
    end: datetime
    start_lsn: int
    end_lsn: int
    backup: str
    missing: str = field(default="", compare=False)
    kept: bool = field(default=False, compare=False)


def choose(contents: Contents, target: Target) -> Choice | Impossible:
    """Return the newest sound backup that can reach the target, with its chain.

    Only the generation that served at the target is searched, unless the target names a timeline.
    """
    answer, unlisted = _choose(contents, target), contents.damaged_sentinels[:SHOWN]
    if isinstance(answer, Choice):
        return replace(answer, avoided=tuple(dict.fromkeys((*answer.avoided, *unlisted))))
    unsaid = [problem for problem in unlisted if problem not in answer.reason]
    return replace(answer, reason="; ".join([answer.reason, *unsaid]))


def why_full_backup(contents: Contents) -> str:
    """Return '' if the newest backup is sound, has the present key and reaches the end of the archive; else why not."""
    choice = _choose(contents, Target())
    if isinstance(choice, Impossible):
        return choice.reason
    older = [f"{one.name} has an earlier encryption key" for one in choice.chain if one.name in contents.earlier_key]
    return next(filter(None, (*choice.avoided, choice.doubt, *older)), "")


def _choose(contents: Contents, target: Target) -> Choice | Impossible:
    if not contents.backups:
        return Impossible("the archive has no backup")
    if target.backup and target.backup not in contents.by_name:
        return Impossible(f"the archive has no backup {target.backup}", fix="name one from the list of backups")
    if target.timeline not in (None, 1, *contents.timelines, *(backup.timeline for backup in contents.backups)):
        return Impossible(f"the archive knows no timeline {target.timeline}", _nearest(contents, Target()))
    if target.timeline is not None:
        timeline, backups = contents.timeline(target.timeline), contents.backups
    elif isinstance(branch := _branch_at(contents, target), Branch):
        timeline, backups = branch.timeline, branch.backups
    else:
        return Impossible(branch.reason, _nearest(contents, target), branch.fix)
    found = _on(contents, timeline, backups, target)
    if isinstance(found, Choice):
        return found
    if target.backup:
        return Impossible(found, fix="name another backup, or none")
    return Impossible(found, _nearest(contents, target))


def _branch_at(contents: Contents, target: Target) -> Branch | Refusal:
    """Return the backups of the generation that served at the target, or the reason why there are none."""
    if target.time is None:
        return contents.current_branch or NO_BACKUP_YET
    generation = locate(contents.history, target.time)
    if isinstance(generation, Refusal):
        return generation
    branches = contents.branches_of(generation)
    begun = [branch for branch in branches if branch.backups[0].finished <= target.time]
    if begun:
        return begun[-1]
    if not any(backup.finished <= target.time for backup in contents.backups):
        return Refusal(f"no backup was finished before {target}", "choose a later time")
    data = f"other data, of PostgreSQL {generation.major}" if generation.major else "other data"
    reason = f"at {target}, the cluster had {data}, and this archive has no earlier backup of it"
    return Refusal(reason, "choose another time")


def _on(contents: Contents, timeline: Timeline, backups: Iterable[Backup], target: Target) -> Choice | str:
    """Return the best of these backups, or why none reaches the target."""
    candidates = [
        backup
        for backup in backups
        if target.backup in ("", backup.name)
        and timeline.includes(backup.timeline, backup.finish_lsn)
        and _precedes(backup, target)
    ]
    if not candidates and target.backup:
        return f"{target.backup} was not finished before {target}, or is not of the data of that time"
    if not candidates:
        return f"no backup was finished before {target}"
    runs, last_resort = contents.runs(timeline), None
    avoided: dict[str, None] = {}
    gap = ""
    candidates.sort(key=lambda one: (not contents.ends_in_tail(one, runs), one.finish_lsn, one.finished), reverse=True)
    for backup in candidates:
        chain, doubt = contents.chain(backup), contents.doubt_of(backup)
        if chain is None:
            avoided[contents.flaw_of(backup)] = None
        elif obstacle := _obstacle(contents, timeline, runs, backup, target):
            gap = gap or obstacle
        elif doubt:
            last_resort = last_resort or Choice(chain, timeline, avoided=tuple(avoided), doubt=doubt)
            avoided[doubt] = None
        else:
            return Choice(chain, timeline, avoided=tuple(avoided))
    return last_resort or "; ".join(filter(None, [*list(avoided)[:SHOWN], gap]))


def _precedes(backup: Backup, target: Target) -> bool:
    if target.time is not None:
        return backup.finished <= target.time
    return target.lsn is None or backup.finish_lsn <= target.lsn


def _obstacle(contents: Contents, timeline: Timeline, runs: Sequence[Run], backup: Backup, target: Target) -> str:
    """Return why the WAL does not lead from the backup to the target, or ''."""
    run = contents.run_of(backup, runs)
    if run is None:
        own = timeline.segments(backup.start_lsn, backup.finish_lsn, contents.segment_size)
        file = str(next(one for one in own if one not in contents.segments or str(one) in contents.unreadable))
    elif _reaches(backup, run, target):
        return ""
    elif contents.is_cut_off(timeline, run):
        # Recovery to the end must not stop at a gap, which would silently lose later commits.
        file = str(run.missing)
    elif target.timeline is None and (history := contents.lost_history(timeline, backup)):
        file = history
    elif target.is_limited and str(run.missing) not in contents.unreadable:
        ending = f"the archive's WAL ends before {target}"
        return f"{ending}: either nothing was committed since, or it still lacks the WAL file {run.missing}"
    elif target.is_limited:
        file = str(run.missing)
    else:
        return ""
    if file in contents.unreadable:
        return f"the WAL file {file} is needed to get to {target}: {contents.unreadable[file]}"
    return f"the archive lacks the WAL file {file}, which is needed to get to {target}"


def _reaches(backup: Backup, run: Run, target: Target) -> bool:
    """True if the target lies within the run. The end of the archive never does."""
    if target.time is not None:
        return target.time <= max(run.ends, backup.finished)
    if target.lsn is not None:
        return target.lsn < run.end_lsn
    return target.immediate


def windows(contents: Contents, timeline: Timeline) -> Sequence[Window]:
    """Return the recovery windows, oldest first. Gaps in the WAL separate them."""
    runs = contents.runs(timeline)
    found: dict[Run, Window] = {}
    expiring = {contents.run_of(backup, runs) for backup in contents.backups if not backup.permanent}
    for backup in sorted(contents.backups, key=lambda backup: backup.finish_lsn):
        run = contents.run_of(backup, runs)
        if (
            run
            and run not in found
            and contents.chain(backup)
            and not contents.is_damaged(backup)
            and timeline.includes(backup.timeline, backup.finish_lsn)
        ):
            end = max(run.ends, backup.finished)
            missing = str(run.missing) if contents.is_cut_off(timeline, run) else ""
            found[run] = Window(backup.finished, end, backup.finish_lsn, run.end_lsn, backup.name, missing)
    for run in list(found)[:-1]:
        if run not in expiring:
            found[run] = replace(found[run], missing="", kept=True)
    return tuple(found.values())


def all_windows(contents: Contents) -> Sequence[Window]:
    """Return the times that :func:`choose` accepts, oldest first: each generation's windows while it served."""
    found = []
    for branch in contents.branches:
        own, branches = branch.generation.identifier, contents.branches_of(branch.generation)
        following = branches[branches.index(branch) + 1 :]
        replaced = following[0].backups[0].finished - TICK if following else LATEST
        served = _served(contents, own)
        for window in windows(replace(contents, backups=branch.backups), branch.timeline):
            for start, end in served:
                last = min(window.end, end, replaced)
                missing = window.missing if last == window.end else ""
                found.append(replace(window, start=max(window.start, start), end=last, missing=missing))
    return tuple(sorted((window for window in found if window.start <= window.end), key=lambda window: window.start))


def _served(contents: Contents, identifier: str) -> list[tuple[datetime, datetime]]:
    """Return the times at which a generation served. Adjacent periods are joined."""
    found: list[tuple[datetime, datetime]] = []
    for period in periods(contents.history):
        if period.generation.identifier == identifier:
            is_adjacent = bool(found) and found[-1][1] + TICK == period.start
            found.append((found.pop()[0] if is_adjacent else period.start, period.end))
    return found


def nearest_time(possible: Iterable[Window], time: datetime, timeline: int | None = None) -> Target | None:
    """Return the bound of a window that is closest to ``time``, or None if there is no window."""
    bounds = [bound for window in possible for bound in (window.start, window.end)]
    return Target(time=min(bounds, key=lambda bound: abs(bound - time)), timeline=timeline) if bounds else None


def _nearest(contents: Contents, target: Target) -> Target | None:
    """Return the window bound closest to the target, on the latest timeline if the requested one has none."""
    number = target.timeline
    possible = windows(contents, contents.timeline(number)) if number is not None else ()
    if not possible:
        number, possible = None, windows(contents, contents.newest_timeline)
    if number is None and target.time is not None:
        possible = all_windows(contents)
    if not possible:
        return None
    if target.time is not None:
        return nearest_time(possible, target.time, number)
    if target.lsn is not None:
        position = target.lsn
        limits = [limit for window in possible for limit in (window.start_lsn, window.end_lsn - 1)]
        return Target(lsn=min(limits, key=lambda limit: abs(limit - position)), timeline=number)
    end = Target(timeline=number)
    timeline = contents.newest_timeline if number is None else contents.timeline(number)
    is_open = isinstance(_on(contents, timeline, contents.backups, end), Choice)
    return end if is_open else Target(time=possible[-1].end, timeline=number)
