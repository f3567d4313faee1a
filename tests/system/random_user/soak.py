"""Runs drills of the random user, adds their results to ``build/soak``, and prints the totals.

Several of these programs may run at once. A failure is reported with its commands and with the shortest sequence that
still fails. Its logs are kept in ``build/soak/user-SEED``.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import os
import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[3]))

from tests.support.host.scratch import IN_MEMORY
from tests.system.random_user.catalog import OPERATIONS
from tests.system.random_user.drill import Drill, shortest
from tests.system.soak_results import KEPT, Results, Run, new_seeds


def run_of(drill: Drill) -> Run:
    kind = "random user, etcd" if drill.start.etcd else "random user"
    kind += ", recommended" if drill.recommended else ", plain" if drill.plain else ""
    return Run(kind, drill.seed, len(drill.steps), drill.rows, drill.failure, interruptions=len(drill.interruptions))


def run(seed: int, script: Sequence[str] | None, options: argparse.Namespace) -> Drill:
    logs = KEPT / f"user-{seed}"
    switches = ("etcd", "company", "recommended", "plain", "disaster", "interruption", "copy")
    variant = {name: getattr(options, name) for name in switches}
    drill = Drill(seed, script, options.released, logs, **variant).run()
    passed = f"seed {seed} passed: {' '.join(drill.steps)}; interrupted: {' '.join(drill.interruptions) or 'nothing'}"
    outcome = drill.report() if drill.failure else passed
    print(outcome, flush=True)  # noqa: T201
    if drill.failure and drill.steps and options.shorten:
        steps = shortest(drill.steps, lambda steps: bool(replace(drill, script=steps, logs=None).run().failure))
        steps = [*(f"--{name}" for name in ("recommended", "plain") if variant[name]), *steps]
        print(f"shortest failing sequence: python {sys.argv[0]} --seed {seed} {' '.join(steps)}", flush=True)  # noqa: T201
    return drill


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, epilog=f"Operations: {', '.join(OPERATIONS)}.")
    parser.add_argument("--count", type=int, help="stop after this many seeds")
    parser.add_argument("--first", type=int, help="count from this seed instead of a random one")
    parser.add_argument("--seed", type=int, help="repeat this seed, without adding it to the results")
    parser.add_argument("operations", nargs="*", help="with --seed: run these operations instead of the seed's")
    parser.add_argument("--released", action="store_true", help="with --seed: test the first release")
    parser.add_argument("--etcd", action=argparse.BooleanOptionalAction, help="override the seed's choice of the store")
    parser.add_argument("--company", action=argparse.BooleanOptionalAction, help="override its choice of the platform")
    parser.add_argument("--recommended", action="store_true", help="use the recommended settings and a WAL volume")
    parser.add_argument("--plain", action="store_true", help="leave the replication and the pooler to the defaults")
    parser.add_argument("--copy", action="store_true", help="add a second store, and lose the first in the disaster")
    parser.add_argument("--no-disaster", dest="disaster", action="store_false", help="omit the seed's disaster")
    parser.add_argument("--no-interruption", dest="interruption", action="store_false", help="omit its interruption")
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
    seeds = new_seeds() if options.first is None else itertools.count(options.first)
    try:
        for seed in itertools.islice(seeds, options.count):
            results = Results.of_current_sources()
            drill = run(seed, None, options)
            results.add(run_of(drill))
            failed |= bool(drill.failure)
    finally:
        print(Results.of_current_sources().totals())  # noqa: T201
    return failed


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        sys.exit(main())
