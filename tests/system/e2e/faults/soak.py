"""Runs schedules of faults until it is interrupted, adds their results to ``build/soak``, and prints the totals.

Several of these programs may run at once. Seeds on the command line are repeated, and are not added to the results.
After a failure, the logs, objects and volumes are kept in ``build/soak/SEED``.
"""

from __future__ import annotations

import argparse
import contextlib
import subprocess
import sys
import traceback
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[4]))

from pgherd.client.manifests.recommended import TTL
from pgjobs.image_defaults import IMAGE_SETTINGS
from tests.support.platform.clusters import QUICK
from tests.support.platform.platforms import platform
from tests.system.e2e.faults.drill import Result, carry_out
from tests.system.e2e.faults.schedule import schedule
from tests.system.soak_results import KEPT, Results, Run, new_seeds


def run_of(result: Result, ttl: int) -> Run:
    planned = result.schedule
    mode = "recommended" if planned.recommended else "plain" if planned.plain else planned.mode
    return Run(
        f"faults, {mode}{', etcd' if planned.etcd else ''}, ttl {ttl}",
        planned.seed,
        len(planned.faults),
        result.acknowledged,
        "; ".join(result.complaints()),
        result.lost,
        result.longest_gap,
        result.recovery,
    )


def keep(home: Path, seed: int) -> None:
    """Copy the platform's files. The members still run, so some files may be missing or incomplete."""
    KEPT.mkdir(parents=True, exist_ok=True)
    subprocess.run(["cp", "-a", home, KEPT / str(seed)], capture_output=True, check=False)


def main(results: Results) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--ttl", type=int)
    parser.add_argument("--recommended", action="store_true", help="use the recommended settings and a WAL volume")
    parser.add_argument("--plain", action="store_true", help="use a manifest without settings for Patroni")
    parser.add_argument("--etcd", action="store_true", help="use etcd for all seeds")
    parser.add_argument("seeds", type=int, nargs="*")
    options = parser.parse_args()
    ttl = IMAGE_SETTINGS["ttl"] if options.plain else options.ttl or (TTL if options.recommended else QUICK["ttl"])
    configuration = {"enable_server_certificates": options.plain, "kubernetes": {"enable_finalizers": True}}
    with platform(configuration, limited=True) as machine:
        machine.operator.start()
        for seed in options.seeds or new_seeds():
            planned = schedule(seed, etcd=options.etcd)
            if options.recommended:
                planned = planned.as_recommended()
            elif options.plain:
                planned = planned.as_plain()
            print(planned, flush=True)  # noqa: T201
            result = Result(planned)
            try:
                result = carry_out(machine, planned, ttl)  # type: ignore[arg-type]
            except AssertionError:
                result.broken.append(traceback.format_exc(limit=-2))
            if result.complaints():
                keep(machine.home, seed)
            if not options.seeds:
                results.add(run_of(result, ttl))
            said = "; ".join(result.complaints()) or "passed"
            print(  # noqa: T201
                f"  {result.acknowledged} commits, {result.lost} lost, gap {result.longest_gap:.0f} s, "
                f"recovery {result.recovery:.0f} s: {said}",
                flush=True,
            )


if __name__ == "__main__":
    current = Results.of_current_sources()
    with contextlib.suppress(KeyboardInterrupt):
        main(current)
    print(current.totals())  # noqa: T201
