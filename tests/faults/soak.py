"""``make soak``: one schedule of faults after the other, until somebody ends it; docs/develop/soak.md has the sum.

It may be ended at any time, and several may run: each takes the next seed from the page and adds its result there.
``python tests/faults/soak.py SEED...`` does only these, once more, and leaves the page alone. Where a schedule ended
otherwise than it should, everything that the machine of the test had (logs, objects, data of the members) is kept in
``build/soak/SEED``.
"""

from __future__ import annotations

import contextlib
import fcntl
import re
import subprocess
import sys
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1]))

from faults.schedule import MODES, schedule
from faults.trial import Result, carry_out
from platforms import platform

ROOT = Path(__file__).parents[2]
PAGE = ROOT / "docs/develop/soak.md"
KEPT = ROOT / "build/soak"
NEXT = re.compile(r"Next seed: (\d+)\.")
ROW = "| {} | {} | {} | {} | {} | {:.0f} s | {:.0f} s |"


def change(edit: Callable[[str], str]) -> str:
    """The page as it was before. Others that change it wait."""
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
    """The page with one schedule more in the row of its mode, and its seed among the failed ones if it is one."""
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
    """Files of running members change meanwhile, so some may be missing or torn."""
    KEPT.mkdir(parents=True, exist_ok=True)
    subprocess.run(["cp", "-a", home, KEPT / str(seed)], capture_output=True, check=False)


def seeds() -> Iterator[tuple[int, bool]]:
    """(seed, whether the page gets its result)."""
    if chosen := sys.argv[1:]:
        yield from ((int(seed), False) for seed in chosen)
        return
    while True:
        yield take_seed(), True


def main() -> None:
    with platform({"kubernetes": {"enable_finalizers": True}}, limited=True) as machine:
        machine.operator.start()
        for seed, counts in seeds():
            planned = schedule(seed)
            print(planned, flush=True)  # noqa: T201
            result = Result(planned)
            try:
                result = carry_out(machine, planned)  # type: ignore[arg-type]
            except AssertionError:
                result.broken.append(traceback.format_exc(limit=-2))
            if result.complaints():
                keep(machine.home, seed)
            if counts:
                change(lambda text, result=result: with_result(text, result))
            said = "; ".join(result.complaints()) or "well"
            print(  # noqa: T201
                f"  {result.acknowledged} commits, {result.lost} lost, gap {result.longest_gap:.0f} s, "
                f"recovery {result.recovery:.0f} s: {said}",
                flush=True,
            )


if __name__ == "__main__":
    assert set(MODES) == {"synchronous", "quorum", "asynchronous"}
    with contextlib.suppress(KeyboardInterrupt):
        main()
