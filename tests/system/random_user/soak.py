"""Runs trials of the random user, and adds their results to docs/develop/soak.md.

Several of these programs may run at once: each takes the next seed from the page. A failure is reported with its
commands and with the shortest sequence that still fails. Its logs are kept in ``build/soak/user-SEED``.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import os
import re
import subprocess
import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[3]))

from tests.support.host.scratch import IN_MEMORY
from tests.system.e2e.faults.soak import KEPT, change
from tests.system.random_user.catalog import OPERATIONS
from tests.system.random_user.trial import Trial, shortest

NEXT = re.compile(r"(?<=Next seed of the random user: )\d+")
ROW = re.compile(r"^\| (\d+) \| (\d+) \| (\d+) \| (\d+) \| (\d+) \| `(\w+)` \|$", re.MULTILINE)
UNCOMMITTED = "uncommitted"


def source_tree() -> str:
    """Return Git's ID of ``src``. It stays the same while only tests and docs change."""
    git = partial(subprocess.check_output, cwd=Path(__file__).parents[3], text=True)
    is_changed = git(["git", "status", "--porcelain", "src"])
    return UNCOMMITTED if is_changed else git(["git", "rev-parse", "HEAD:src"])[:8]


def take_seed() -> int:
    return int(NEXT.findall(change(partial(NEXT.sub, lambda seed: str(int(seed[0]) + 1))))[0])


def with_result(trial: Trial, source: str, page: str) -> str:
    """Add a trial to the table. A failure or other code resets the number of seeds that passed in a row."""
    ((*numbers, previous),) = ROW.findall(page)
    seeds, steps, rows, failed, in_a_row = map(int, numbers)
    if source != previous or source == UNCOMMITTED:
        in_a_row = 0
    totals = (seeds + 1, steps + len(trial.steps), rows + trial.rows)
    outcome = (failed + 1, 0) if trial.failure else (failed, in_a_row + 1)
    return ROW.sub(f"| {' | '.join(map(str, totals + outcome))} | `{source}` |", page)


def run(seed: int, script: Sequence[str] | None, options: argparse.Namespace) -> Trial:
    trial = Trial(seed, script, options.released, KEPT / f"user-{seed}", options.etcd).run()
    outcome = trial.report() if trial.failure else f"seed {seed} passed: {' '.join(trial.steps)}"
    print(outcome, flush=True)  # noqa: T201
    if trial.failure and trial.steps and options.shorten:
        steps = shortest(
            trial.steps, lambda steps: bool(Trial(seed, steps, options.released, etcd=options.etcd).run().failure)
        )
        print(f"shortest failing sequence: python {sys.argv[0]} --seed {seed} {' '.join(steps)}", flush=True)  # noqa: T201
    return trial


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, epilog=f"Operations: {', '.join(OPERATIONS)}.")
    parser.add_argument("--count", type=int, help="stop after this many seeds")
    parser.add_argument("--seed", type=int, help="repeat this seed, and leave the page unchanged")
    parser.add_argument("operations", nargs="*", help="with --seed: run these operations instead of the seed's")
    parser.add_argument("--released", action="store_true", help="with --seed: test the last release")
    parser.add_argument("--etcd", action=argparse.BooleanOptionalAction, help="override the seed's choice of the store")
    parser.add_argument("--no-shorten", dest="shorten", action="store_false", help="do not shorten failing sequences")
    options = parser.parse_args()
    if unknown := set(options.operations) - OPERATIONS.keys():
        parser.error(f"unknown operations: {', '.join(sorted(unknown))}; --help lists them")
    os.environ[IN_MEMORY] = "1"
    if options.seed is not None:
        return bool(run(options.seed, options.operations or None, options).failure)
    if options.operations or options.released:
        parser.error("operations and --released need --seed")
    failed = False
    for _ in itertools.islice(itertools.count(), options.count):
        source = source_tree()
        trial = run(take_seed(), None, options)
        change(partial(with_result, trial, source))
        failed |= bool(trial.failure)
    return failed


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        sys.exit(main())
