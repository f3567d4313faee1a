"""Keeps the last comparison in a file of the pod, so that reading it needs no connection.

Nothing depends on the file: each worker compares again before it switches.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import UTC, datetime

import msgspec

from pgherd_instance.jobs.transfer.servers.sides import Transfer
from pgherd_instance.system import whole_files
from pgjobs.differences import Comparison, Difference, unaccepted
from pgjobs.transfer import TransferResult
from pgjobs.values import format_time

REPORTED = 30


def read(transfer: Transfer) -> Comparison | None:
    """Return the last comparison; None if this pod has made none for the transfer."""
    try:
        return msgspec.json.decode((transfer.directory / _file(transfer)).read_bytes(), type=Comparison)
    except (FileNotFoundError, msgspec.DecodeError):
        return None


def write(transfer: Transfer, differences: Iterable[Difference]) -> None:
    comparison = Comparison(at=format_time(datetime.now(UTC)), differences=tuple(differences))
    whole_files.write(transfer.directory / _file(transfer), msgspec.json.encode(comparison).decode(), 0o600)


def reported(transfer: Transfer) -> TransferResult:
    """Return the start of the list for the job's report, whose size is limited."""
    if (comparison := read(transfer)) is None:
        return TransferResult()
    waiting = unaccepted(comparison.differences, transfer.request.accepted)
    first = [*dict.fromkeys([*waiting, *comparison.differences])][:REPORTED]
    short = [msgspec.structs.replace(one, objects=()) for one in first]
    return TransferResult(differences=tuple(short), unaccepted=len(waiting))


def delete(transfer: Transfer) -> None:
    (transfer.directory / _file(transfer)).unlink(missing_ok=True)


def _file(transfer: Transfer) -> str:
    return f"{transfer.request.name}.differences"
