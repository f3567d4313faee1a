"""Records that kept data has no unique rows, because an upgrade carried all of them into the new data.

The operator deletes only such data without asking. The version cannot tell: after two rollbacks, the data of the lower
version has the writes between them.

Invariant: the record is removed before the data is swapped in again (:func:`journal.exchange`). Data without a record
may have unique rows.
"""

from __future__ import annotations

from pathlib import Path

FILE = "pgherd.superseded"


def record(data: Path) -> None:
    """Mark stopped data that is about to be set aside. If a crash loses the mark, the data is only kept longer."""
    (data / FILE).touch(mode=0o600)


def is_recorded(data: Path) -> bool:
    return (data / FILE).exists()
