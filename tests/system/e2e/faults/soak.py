"""Runs schedules of faults until it is interrupted, and adds their results to docs/develop/soak.md.

Several of these programs may run at once: each takes the next seed from the page. ``python
tests/system/e2e/faults/soak.py [--ttl SECONDS] [--etcd] SEED...`` repeats these seeds and leaves the page unchanged.
After a failure, the logs, objects and volumes are kept in ``build/soak/SEED``.
"""

from __future__ import annotations

import argparse
import contextlib
import fcntl
import re
import subprocess
import sys
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[4]))

from tests.support.platform.clusters import QUICK
from tests.support.platform.platforms import platform
from tests.system.e2e.faults.schedule import MODES, schedule
from tests.system.e2e.faults.trial import Result, carry_out

ROOT = Path(__file__).parents[4]
PAGE = ROOT / "docs/develop/soak.md"
KEPT = ROOT / "build/soak"
NEXT = re.compile(r"Next seed: (\d+)\.")
ROW = "| {} | {} | {} | {} | {} | {:.0f} s | {:.0f} s |"


def change(edit: Callable[[str], str]) -> str:
    """Edit the page under a lock, and return its previous text."""
    with PAGE.open("r+") as page:
        fcntl.flock(page, fcntl.LOCK_EX)
        text = page.read()
        page.seek(0)
        page.write(edit(text))
        page.truncate()
    return text


def take_seed() -> int:
    def taken(text: str) -> str:
        return NEXT.sub(lambda match: f"Next seed: {int(match[1]) + 1}.", text)

    match = NEXT.search(change(taken))
    assert match, f"{PAGE} names no next seed"
    return int(match[1])


def with_result(text: str, result: Result) -> str:
    """Add a schedule to the row of its mode and, if it failed, to the list at the end of the page."""
    mode = result.schedule.mode
    row = re.search(rf"^\| {mode} \|(.*)\|$", text, re.MULTILINE)
    assert row, f"{PAGE} has no row for {mode}"
    done, faults, commits, lost, gap, recovery = (int(cell.split()[0]) for cell in row[1].split("|"))
    added = ROW.format(
        mode,
        done + 1,
        faults + len(result.schedule.faults),
        commits + result.acknowledged,
        lost + result.lost,
        max(gap, result.longest_gap),
        max(recovery, result.recovery),
    )
    text = text.replace(row[0], added)
    if complaints := result.complaints():
        text += f"* {result.schedule}: {'; '.join(line.splitlines()[0] for line in complaints)}\n"
    return text


def keep(home: Path, seed: int) -> None:
    """Copy the platform's files. The members still run, so some files may be missing or incomplete."""
    KEPT.mkdir(parents=True, exist_ok=True)
    subprocess.run(["cp", "-a", home, KEPT / str(seed)], capture_output=True, check=False)


def seeds(chosen: list[int]) -> Iterator[tuple[int, bool]]:
    """Yield each seed, and True if its result belongs on the page."""
    if chosen:
        yield from ((seed, False) for seed in chosen)
        return
    while True:
        yield take_seed(), True


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--ttl", type=int, default=QUICK["ttl"])
    parser.add_argument("--etcd", action="store_true", help="use etcd for all seeds")
    parser.add_argument("seeds", type=int, nargs="*")
    options = parser.parse_args()
    with platform({"kubernetes": {"enable_finalizers": True}}, limited=True) as machine:
        machine.operator.start()
        for seed, counts in seeds(options.seeds):
            planned = schedule(seed, etcd=options.etcd)
            print(planned, flush=True)  # noqa: T201
            result = Result(planned)
            try:
                result = carry_out(machine, planned, options.ttl)  # type: ignore[arg-type]
            except AssertionError:
                result.broken.append(traceback.format_exc(limit=-2))
            if result.complaints():
                keep(machine.home, seed)
            if counts:
                change(lambda text, result=result: with_result(text, result))
            said = "; ".join(result.complaints()) or "passed"
            print(  # noqa: T201
                f"  {result.acknowledged} commits, {result.lost} lost, gap {result.longest_gap:.0f} s, "
                f"recovery {result.recovery:.0f} s: {said}",
                flush=True,
            )


if __name__ == "__main__":
    assert set(MODES) == {"synchronous", "quorum", "asynchronous"}
    with contextlib.suppress(KeyboardInterrupt):
        main()
