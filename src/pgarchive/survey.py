"""Finds out what the present objects and keys can restore, without downloading a backup.

A backup costs one listing and a few small reads, and so does the WAL up to the next backup. Only the newest WAL is read
completely. A changed byte elsewhere shows in :mod:`pgarchive.restore.verify`, in a proof, or during a restore.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cache, partial
from itertools import pairwise

from pgarchive import damage, proof
from pgarchive.archive import Archive
from pgarchive.codec.encryption import HEAD
from pgarchive.contents import Contents, ProofAttempt, Run
from pgarchive.errors import ArchiveError, Damaged, Frozen, Missing, Refused
from pgarchive.listed_parts import SHOWN, ListedParts
from pgarchive.names import BackupName, Segment, Timeline
from pgarchive.sentinel import Backup
from pgarchive.store import StoredObject
from pgarchive.store.concurrency import both, each
from pgarchive.wal_reader import UnreadableWal, WalReader
from pgarchive.wal_records import Kind

SAMPLES = 8
"""WAL files between two backups whose key is checked. Keys change rarely, and a backup follows each change."""


@dataclass(frozen=True)
class _BackupState:
    """The state of one backup, without regard to its chain. ``key`` is the fingerprint of the key that reads it."""

    flaw: ArchiveError | None = None
    doubt: str = ""
    key: str = ""
    lists_files: bool = True
    is_damaged: bool = False
    is_ours: bool = True
    attempt: ProofAttempt | None = None


def survey(archive: Archive, contents: Contents, timeline: int | None = None) -> Contents:
    """Return the contents with their flaws and their true ends, along one timeline or all. Raises Unavailable."""
    contents = survey_backups(archive, contents)
    stretches = [stretch for along in _timelines(contents, timeline) for stretch in _stretches(contents, along)]
    problem, size = cache(partial(_problem_of, archive, contents)), contents.segment_size
    each(problem, {along.segment(number, size) for along, numbers in stretches for number in _samples(numbers)})
    errors = dict(filter(None, each(lambda stretch: _first_unreadable(problem, size, *stretch), stretches)))
    unreadable = {**contents.unreadable, **{name: str(error) for name, error in errors.items()}}
    denied = contents.denied | _denied(errors.values())
    return with_ends(archive, replace(contents, unreadable=unreadable, denied=denied), timeline)


def survey_backups(archive: Archive, contents: Contents) -> Contents:
    """Like :func:`survey`, without the WAL."""
    found = dict(zip(contents.by_name, each(partial(_examine, archive), contents.backups), strict=True))
    flaws = {name: str(one.flaw) for name, one in found.items() if one.flaw}
    for backup in contents.backups:
        for name in (backup.name, backup.parent.name) if backup.parent else ():
            if name in found and not found[name].lists_files:
                flaws.setdefault(backup.name, f"{name} lacks files_metadata.json in the archive")
    return replace(
        contents,
        flaws=flaws,
        denied=_denied(one.flaw for one in found.values()),
        doubts={name: one.doubt for name, one in found.items() if one.doubt},
        damaged=frozenset(name for name, one in found.items() if one.is_damaged),
        frozen=frozenset(name for name, one in found.items() if isinstance(one.flaw, Frozen)),
        earlier_key=frozenset(name for name, one in found.items() if one.key not in ("", archive.codec.fingerprint)),
        last_proof=max((one.attempt for one in found.values() if one.attempt), default=None),
        of_walg=frozenset(name for name, one in found.items() if not one.is_ours),
    )


def _denied(errors: Iterable[ArchiveError | None]) -> frozenset[str]:
    return frozenset(str(error) for error in errors if isinstance(error, Refused))


def _examine(archive: Archive, backup: Backup) -> _BackupState:
    directory = f"{BackupName.parse(backup.name).directory}/"
    try:
        objects = {one.name.removeprefix(directory): one for one in archive.store.tree(directory.rstrip("/"))}
        parts = [stored for name, stored in objects.items() if name.startswith("tar_partitions/")]
        is_ours = bool(backup.key) or "backup_manifest" in objects
        _require_parts(archive, backup, parts, is_ours=is_ours)
        small = min(parts, key=lambda part: ("/backup_label." not in part.name, part.size))
        large = max(parts, key=lambda part: part.size)
        key, _ = both(
            lambda: _key_of(archive, small.name, archive.store.read(small.name, 0, min(HEAD, small.size)), backup.key),
            # The rules that move objects to another storage class leave small ones alone.
            lambda: list(archive.store.read(large.name, 0, min(1, large.size))),
        )
    except (Damaged, Missing, Refused) as error:
        return _BackupState(flaw=error)
    passed, doubt = _read_proof(archive, backup) if proof.DOCUMENT in objects else (False, "")
    if backup.corrupt_pages:
        doubt = f"{backup.name} has corrupt pages: {', '.join(backup.corrupt_pages)}"
    recorded = damage.read(archive, backup.name, objects.values()) if damage.DOCUMENT in objects else ""
    lists_files = backup.version < 2 or "files_metadata.json" in objects
    return _BackupState(
        doubt=recorded or doubt,
        key=key,
        lists_files=lists_files,
        is_damaged=bool(recorded),
        is_ours=is_ours,
        attempt=_last_attempt(backup, objects, passed=passed),
    )


def _require_parts(archive: Archive, backup: Backup, parts: Sequence[StoredObject], *, is_ours: bool) -> None:
    """Raise Damaged if a part is missing or cut off. The long list of files is read only if the sizes do not add up."""
    size = sum(part.size for part in parts)
    if not parts:
        raise Damaged(f"{backup.name} has no files in the archive")
    if size == backup.compressed_size:
        return
    listed = ListedParts(archive, backup)
    missing = listed.missing(parts)
    for name in ("pg_control.tar", "backup_label.tar") if is_ours else ():
        if not any(f"/{name}" in part.name for part in parts):
            missing.append(name)
    if missing:
        raise Damaged(f"{backup.name} lacks {', '.join(missing[:SHOWN])} in the archive")
    if is_ours and size < backup.compressed_size:
        in_all = f"the parts of {backup.name} have {size} bytes instead of {backup.compressed_size}"
        raise Damaged(next(listed.cut_off(parts), in_all))


def _last_attempt(backup: Backup, objects: Mapping[str, StoredObject], *, passed: bool) -> ProofAttempt | None:
    times = [objects[name].modified for name in (proof.DOCUMENT, proof.NOT_TESTED) if name in objects]
    return ProofAttempt(max(times), backup.finished, passed) if times else None


def _read_proof(archive: Archive, backup: Backup) -> tuple[bool, str]:
    """Return True if the proof has passed, and the doubt that it raises."""
    try:
        result = proof.read(archive, backup.name)
    except (Damaged, Refused) as error:
        return False, f"the proof of {backup.name} cannot be read: {error}"
    if result and result.problem:
        return False, f"the proof of {backup.name} failed: {result.problem}"
    return result is not None, ""


def _key_of(archive: Archive, name: str, beginning: Iterable[bytes], recorded: str = "") -> str:
    """Return the fingerprint of the key that reads an object, from its first bytes. Raises Damaged, Unavailable."""
    head = b"".join(beginning)
    key = archive.codec.key_of(name, head, recorded)
    if len(head) < HEAD and not archive.codec.is_write_only:
        # This also tries the pass phrase of an OpenPGP key.
        deque(archive.codec.decode(name, [head]), maxlen=0)
    return key


def _timelines(contents: Contents, number: int | None) -> Iterable[Timeline]:
    return contents.latest_timelines if number is None else [contents.timeline(number)]


def _useful_runs(contents: Contents, timeline: Timeline) -> dict[Run, list[Backup]]:
    """Return the runs in which a restore can begin, each with its sound backups, oldest first."""
    runs, found = contents.runs(timeline), dict[Run, list[Backup]]()
    for backup in contents.backups:
        run = contents.run_of(backup, runs)
        if run and contents.chain(backup) and timeline.includes(backup.timeline, backup.finish_lsn):
            found.setdefault(run, []).append(backup)
    return found


def _stretches(contents: Contents, timeline: Timeline) -> Iterator[tuple[Timeline, range]]:
    """Yield the numbers of the segments from the start of each backup to that of the next, also of a flawed one."""
    starts = {backup.start_lsn // contents.segment_size for backup in contents.backups}
    for run, backups in _useful_runs(contents, timeline).items():
        first = min(backup.start_lsn for backup in backups) // contents.segment_size
        bounds = sorted(start for start in starts if first <= start <= run.last.number)
        for start, end in pairwise([*bounds, run.last.number + 1]):
            yield timeline, range(start, end)


def _first_unreadable(
    problem: Callable[[Segment], ArchiveError | None], size: int, timeline: Timeline, numbers: range
) -> tuple[str, ArchiveError] | None:
    """Return the name and the problem of the first segment that no key reads. Recovery cannot get to later ones."""
    segment = partial(timeline.segment, size=size)
    number = first_failing(numbers, lambda number: bool(problem(segment(number))))
    return (str(segment(number)), error) if number is not None and (error := problem(segment(number))) else None


def _samples(numbers: range) -> list[int]:
    return sorted({numbers[(len(numbers) - 1) * step // (SAMPLES - 1)] for step in range(SAMPLES)})


def first_failing(numbers: range, fails: Callable[[int], bool]) -> int | None:
    """Try evenly spaced samples, including both ends, and return where the first failure among them begins. Pure."""
    passed = 0
    for sample in map(numbers.index, _samples(numbers)):
        if fails(numbers[sample]):
            return numbers[bisect_left(numbers, True, passed, sample, key=fails)]
        passed = sample + 1
    return None


def _problem_of(archive: Archive, contents: Contents, segment: Segment) -> ArchiveError | None:
    try:
        _key_of(archive, *archive.wal.stored(str(segment), None if segment in contents.empty else HEAD))
    except Missing:
        return Missing(f"the archive lacks the WAL file {segment}")
    except (Damaged, Refused) as error:
        return error
    return None


def with_ends(archive: Archive, contents: Contents, timeline: int | None = None) -> Contents:
    """Return the contents with the time up to which each run has all commits. Raises Unavailable.

    With only a public key, nothing can be read, and the upload times remain.
    """
    while not archive.codec.is_write_only:
        try:
            ends = {
                run.missing: _end(WalReader(archive, contents, along, run), backups[-1])
                for along in _timelines(contents, timeline)
                for run, backups in _useful_runs(contents, along).items()
            }
        except UnreadableWal as error:
            contents = error.contents
        else:
            return replace(contents, ends=ends)
    return contents


def _end(reader: WalReader, newest: Backup) -> datetime:
    """Return the latest time in the WAL.

    A checkpoint has the second of its start, so commits before its record can be later. Those before the third-last
    checkpoint cannot, which limits the search during a long transaction.
    """
    first, latest = newest.start_lsn // reader.contents.segment_size, newest.finished
    checkpoints, is_exact = set[datetime](), False
    for number in reversed(range(first, reader.run.numbers.stop)):
        for mark in reader.marks(number):
            latest = max(latest, mark.time)
            if mark.kind is Kind.CHECKPOINT:
                checkpoints.add(mark.time)
            else:
                is_exact = True
        if is_exact or len(checkpoints) > 2:
            break
    return latest
