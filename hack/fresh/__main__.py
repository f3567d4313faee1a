"""`make test-fresh`: follow the README in a new, minimal Debian, to find what works only on a developer's machine.

``steps.sh`` has the steps. Their output goes to ``build/fresh``. Needs root, on Debian.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import IO

from debian_root import CHECKOUT, RELEASES, DebianRoot

STEPS = ("up", "wheel", "test", "git", "kubernetes")
"""Steps that install packages come last, so that they cannot hide a missing prerequisite of the others."""
LOGS = CHECKOUT / "build/fresh"
SHOWN_LINES = 30


def report(version: str, name: str, action: Callable[[IO[bytes]], None]) -> bool:
    """Run a step, and print its result and duration. True if it passed."""
    path = LOGS / f"debian-{version}-{name}.log"
    print(f"Debian {version}  {name:8}", end="", flush=True)
    start = time.monotonic()
    try:
        with path.open("wb") as log:
            action(log)
    except subprocess.CalledProcessError:
        print(f"FAILED {time.monotonic() - start:5.0f} s  {path.relative_to(CHECKOUT)} ends with:")
        for line in path.read_text(errors="replace").splitlines()[-SHOWN_LINES:]:
            print(f"    {line}")
        return False
    print(f"passed {time.monotonic() - start:5.0f} s")
    return True


def check_release(version: str, steps: list[str], roots: Path | None) -> bool:
    """Run the steps in one root, also after one of them fails. True if all passed."""
    # /tmp may be in memory, and a root takes several gigabytes.
    with tempfile.TemporaryDirectory(prefix="pgherd-fresh-", dir="/var/tmp") as temporary:
        root = DebianRoot(version, Path(roots or temporary).resolve() / f"debian-{version}")
        if not root.path.exists() and not report(version, "create", root.create):
            return False
        if not report(version, "copy", root.copy_checkout):
            return False
        results = [report(version, step, partial(root.run_step, step)) for step in STEPS if step in steps]
        return all(results)


def main() -> int:
    parser = argparse.ArgumentParser(prog="hack/fresh", description=__doc__)
    parser.add_argument("--debian", nargs="+", choices=RELEASES, default=list(RELEASES), help="default: all")
    parser.add_argument("--steps", nargs="+", choices=STEPS, default=STEPS, help="default: all")
    parser.add_argument("--roots", type=Path, help="keep the roots in this folder, and reuse those that it has")
    options = parser.parse_args()
    if os.geteuid() != 0:
        sys.exit("fresh: `make test-fresh` needs root to create namespaces. To fix: sudo make test-fresh")
    if options.roots and options.roots.resolve().is_relative_to(CHECKOUT):
        sys.exit(f"fresh: {options.roots} is in the checkout, which each root gets a copy of. Choose another folder.")
    LOGS.mkdir(parents=True, exist_ok=True)
    results = [check_release(version, options.steps, options.roots) for version in options.debian]
    return 0 if all(results) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("interrupted")
