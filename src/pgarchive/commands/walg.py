"""``pgarchive wal-g …``: the WAL-G commands that existing scripts use.

Exit statuses are WAL-G's: 74 for a file that the archive does not have.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING

from pgarchive.commands import wal, walg_backups
from pgarchive.errors import Missing

if TYPE_CHECKING:
    from pgarchive.commands import Verbs

NOT_FOUND = 74


def add(verbs: Verbs) -> None:
    calls = verbs.add_parser("wal-g", help="run a WAL-G compatible command").add_subparsers(
        metavar="CALL", required=True
    )
    push = calls.add_parser("wal-push")
    push.add_argument("path", type=Path)
    push.set_defaults(run=wal.push)
    fetch_call = calls.add_parser("wal-fetch")
    fetch_call.add_argument("name")
    fetch_call.add_argument("target", type=Path)
    fetch_call.set_defaults(run=fetch)
    walg_backups.add(calls)


def fetch(options: argparse.Namespace, variables: Mapping[str, str]) -> int:
    from pgarchive.archiver.service import fetch_one

    try:
        fetch_one(options.name, options.target, variables, patiently=False)
    except Missing as error:
        sys.stderr.write(f"wal-g: {error}\n")
        return NOT_FOUND
    return 0
