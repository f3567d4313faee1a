"""``copy-archive``: the leader compares its archive with the copy, completes the copy, and applies its retention.

The supervisor starts it every hour and on request. It is not part of the backup program, whose lock would make each
backup wait for the second store.
"""

from __future__ import annotations

import logging
import os
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from pgarchive import inventory
from pgarchive.archive import Archive, open_archive, read_contents
from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.catalog import directories_of
from pgarchive.choose import Impossible, Target, choose
from pgarchive.contents import Contents
from pgarchive.copy import comparison, stores
from pgarchive.copy.state import COMPARISON, VARIABLE, State
from pgarchive.errors import ArchiveError
from pgarchive.expiry import renewal, retention
from pgarchive.inventory import Inventory
from pgarchive.ownership.guard import require_owner
from pgarchive.ownership.record import version_in, with_version, without_version
from pgarchive.succession.namesakes import Namesakes
from pgarchive.survey import survey
from pgarchive.system import environment
from pgherd_instance.config import wal_environment
from pgherd_instance.jobs.backup import archive_status, base_backups
from pgherd_instance.jobs.copy import predecessor
from pgherd_instance.postgres import connection
from pgherd_instance.system import supervision

logger = logging.getLogger(__name__)

PATIENCE = 60.0
"""Seconds for which a store may fail. Finished parts are not sent again, so giving up costs little."""
INTERVAL = 3600
"""Seconds between two comparisons."""
EMPTIED = "its base backups were deleted"


def main(arguments: Sequence[str]) -> int:
    """``DIRECTORY`` has the first archive's variables. Return 1 if the copy is incomplete."""
    os.nice(5)
    variables = environment.enter(Path(arguments[0]))
    state, began, problem = State(Path(variables[VARIABLE])), time.time(), ""
    state.begin_comparison()
    try:
        run(variables, connection.data(), state)
    except (ArchiveError, OSError) as error:
        problem = stores.explain(error, environment.read(Path(variables[VARIABLE])))
        logger.error("the copy of the archive is incomplete: %s", problem)
    state.end_comparison(problem)
    next_run = supervision.next_run_file(Path(variables[VARIABLE]))
    next_run.write_text(str(int(time.time()) + (supervision.RETRY if problem else INTERVAL)))
    # A request that has arrived meanwhile must be newer than this file.
    os.utime(next_run, (began, began))
    return 1 if problem else 0


def run(variables: Mapping[str, str], data: Path, state: State) -> None:
    """Complete the copy, and record what it can restore. Raises ArchiveError, OSError."""
    of_copy = stores.variables_for_data(variables)
    first, copy = open_archive(variables, PATIENCE), open_archive(of_copy, PATIENCE)
    retained = base_backups.settings_of(of_copy).retained
    policy = retention.Policy.of_number_to_retain(retained) if retained else None
    stores.claim(copy.stores[-1], of_copy)
    _record(state, copy, _check(copy))
    require_owner(first.store)
    comparison.copy_origin(Namesakes(variables), Namesakes(of_copy))
    comparison.copy_records(first, copy)
    predecessor.check(of_copy, data, state.namesakes)

    def on_copied(_name: str) -> None:
        state.note_progress()
        state.note_problem(COMPARISON, "")

    comparison.catch_up(first, copy, policy, on_copied)
    for earlier, earlier_copy in _other_versions(variables, of_copy):
        comparison.catch_up(earlier, earlier_copy, policy, on_copied)
    contents = _check_with_inventory(copy, state)
    renewal.renew_records(copy)
    renewal.renew_histories(copy, contents, data / "pg_wal", WalDirectory(data, "").latest_timeline())
    remaining, _ = base_backups.apply_retention(copy, contents, Path(variables[VARIABLE]))
    _record(state, copy, remaining)


def _check(copy: Archive) -> Contents:
    return survey(copy, read_contents(copy))


def _check_with_inventory(copy: Archive, state: State) -> Contents:
    """Each digest is older than the survey, so that a change in between causes another comparison."""
    sentinels = inventory.digest_of_sentinels(copy.store)
    contents = read_contents(copy)
    if contents.backups:
        chain = inventory.digests_of_backups(copy.store, [link.name for link in contents.links(contents.backups[-1])])
        inventory.write_file(state.inventory, Inventory(str(copy.store), sentinels, chain, contents.segment_size))
    return survey(copy, contents)


def _other_versions(variables: Mapping[str, str], of_copy: Mapping[str, str]) -> Iterator[tuple[Archive, Archive]]:
    """Yield the other major versions of which the copy has backups. Their last WAL is archived after the upgrade."""
    for place in directories_of(of_copy) if version_in(variables) else ():
        if version_in(place) not in (0, version_in(of_copy)):
            source = with_version(without_version(variables), version_in(place))
            copy = open_archive(place, PATIENCE)
            if wal_environment.has_directory(source) and copy.wal.has_backups():
                yield open_archive(source, PATIENCE), copy


def _record(state: State, copy: Archive, contents: Contents) -> None:
    """A copy that has lost all its backups must not look like one that gets its first."""
    is_emptied = not contents.backups and inventory.read_file(state.inventory, copy.store)
    state.note_contents(summary_of(contents) or ({"broken": EMPTIED} if is_emptied else {}))


def summary_of(contents: Contents) -> dict[str, Any]:
    """Return ``since``, ``gaps`` and ``broken`` as :mod:`archive_status` describes them, for a surveyed copy.

    There are none until the copy has a backup of the present data.
    """
    if contents.current_branch is None:
        return {"broken": contents.damaged_sentinels[0]} if contents.damaged_sentinels else {}
    choice, newest = choose(contents, Target()), contents.current_branch.backups[-1]
    if isinstance(choice, Impossible):
        broken = choice.reason
    else:
        # The first archive reports corrupt pages.
        broken = "" if newest.corrupt_pages else contents.corruption_of(newest)
    facts = archive_status.summary_of(contents, broken)
    return {key: facts[key] for key in ("since", "gaps", "broken") if key in facts}
