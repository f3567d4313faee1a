"""``pgarchive [--environment DIR] VERB …``."""

from __future__ import annotations

import argparse
import atexit
import gc
import logging
import os
import sys
from collections.abc import Sequence
from pathlib import Path

from pgarchive.commands import backups, owner, wal, walg
from pgarchive.errors import ArchiveError
from pgarchive.system import environment


def parser() -> argparse.ArgumentParser:
    """Build the parser. Each command sets ``run``, which returns the exit status."""
    root = argparse.ArgumentParser(prog="pgarchive", description="Manage a PostgreSQL archive in WAL-G's layout.")
    root.add_argument("--environment", type=Path, metavar="DIR", help="read variables from its files, as envdir does")
    verbs = root.add_subparsers(metavar="VERB", required=True)
    backups.add(verbs)
    owner.add(verbs)
    wal.add(verbs)
    walg.add(verbs)
    return root


def main(arguments: Sequence[str] | None = None) -> int:
    """Return the command's exit status, or print the error and return 1."""
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s: %(message)s")
    options = parser().parse_args(arguments)
    try:
        if options.environment:
            environment.enter(options.environment)
        status: int = options.run(options, os.environ)
    except (ArchiveError, OSError) as error:
        sys.stderr.write(f"pgarchive: {error}\n")
        return 1
    return status


if __name__ == "__main__":
    # PostgreSQL waits for most commands. Collecting garbage during their imports and at the exit would delay it.
    gc.set_threshold(10_000)
    atexit.register(gc.freeze)
    sys.exit(main())
