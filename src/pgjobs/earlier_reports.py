"""The reports of the releases before this protocol. Their pods write them, and their operators and commands read them.

A report of an earlier version has ``operation`` or ``token`` instead of an id, no goal, and its result at the top
level. A pod adds these keys to each report, so both kinds of readers understand it.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

import msgspec

from pgjobs import ABANDON_TRANSFER, CHECK_TRANSFER, COMPARE_TRANSFER, TRANSFER, Goal, Report
from pgjobs.transfer import CheckResult, TransferResult

FIRST = "-first"
"""Suffix that tells the report of a check from that of the work after it."""
RESULTS = ("wal", "moved")
TRANSFER_MODES = {"start": TRANSFER, "check": CHECK_TRANSFER, "compare": COMPARE_TRANSFER, "abandon": ABANDON_TRANSFER}
"""Argument of ``transfer.sh`` → kind of request."""
IGNORED_IN_TRANSFERS = {"exclude_schemas": "exclude schemas", "exclude_tables": "exclude tables"}
"""Arguments without which ``transfer.sh`` would move something else than requested → what it cannot do."""
NO_WAY_BACK = "there is no way back: "
"""Precedes the reason in the message of a switched transfer.

Commands of earlier versions look for it, so pods still write it.
"""


def name_of(job: str, goal: Goal | None) -> str:
    """Return a job's name in earlier reports. An operation's job has the id ``NAME/UID``, and they have ``NAME``."""
    name, has_uid, _ = job.partition("/")
    return f"{name}{FIRST}" if has_uid and goal is Goal.CHECK else name


def encode(kind: str, report: Report) -> dict[str, Any]:
    """Return the content of the annotation."""
    name = {"token" if kind == TRANSFER else "operation": name_of(report.id, report.goal)}
    return {**report.result, **name, **msgspec.to_builtins(report)}


def decode(text: str) -> Report | None:
    """Read an annotation of any release. None if it is empty or invalid."""
    try:
        given = json.loads(text)
        result = {key: given[key] for key in RESULTS if key in given}
        return msgspec.convert({"id": given.get("operation", given.get("token")), "result": result, **given}, Report)
    except (ValueError, TypeError, AttributeError, msgspec.MsgspecError):
        return None


def transfer_result(report: Report) -> TransferResult:
    """Read the result of a transfer.

    A pod of an earlier version has the reason against the way back only in its message.
    """
    result = report.result_as(TransferResult)
    if result.no_way_back is not None:
        return result
    return msgspec.structs.replace(result, no_way_back=report.message.partition(NO_WAY_BACK)[2])


def check_result(answer: Mapping[str, Any]) -> CheckResult:
    """Read the check of a transfer. A pod of an earlier version has the databases that stay only in a note."""
    result = msgspec.convert(answer, CheckResult)
    if "staying" in answer:
        return result
    start = "these databases are not moved: "
    listed = (note.removeprefix(start).split(", ") for note in result.notes if note.startswith(start))
    return msgspec.structs.replace(result, staying=next(listed, []))


def is_about(report: Report, job: str, *, check: bool) -> bool:
    """True if the report belongs to the job's check, or else to its work."""
    if check and report.id == name_of(job, Goal.CHECK):
        return True
    return report.id in (job, name_of(job, None)) and (report.goal is None or (report.goal is Goal.CHECK) == check)
