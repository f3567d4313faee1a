"""Progress of an import or export, which the primary reports on its pod (``pgherd_instance.jobs.transfer``)."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from pgherd.facts.view import Part

REPORT = "pgherd.io/transfer"
PROGRAM = ("sh", "-c", 'exec "$PGHERD_POD_ROOT"/scripts/transfer.sh "$@"', "transfer")
"""The command in the pod. It takes a mode as its argument, and the request as JSON on standard input."""
URL = "url"
"""Key of the Secret."""
UNSTARTED = "unstarted"
"""Phase that the operator reports if it cannot start the worker."""


class TransferReport(Part, frozen=True, kw_only=True):
    """``token`` identifies the request. ``pgherd_instance.jobs.transfer.worker`` lists the phases. ``at`` is a
    heartbeat.

    ``moved`` maps the databases whose writes go to the target to their names there. It is None while that is unknown.
    """

    token: str = ""
    phase: str = ""
    message: str = ""
    moved: dict[str, str] | None = None
    at: str = ""


def transfer_report(annotations: Mapping[str, str], token: str) -> TransferReport | None:
    """Return the pod's report on this request, or None."""
    try:
        report = msgspec.json.decode(annotations.get(REPORT, "{}"), type=TransferReport)
    except msgspec.MsgspecError:
        return None
    return report if report.token == token else None


def failure_of(exit_code: int, errors: bytes) -> str:
    """Explain why the command failed, from its standard error."""
    if exit_code in (126, 127):
        return "the image cannot import or export. To fix: use pgherd's image of this release"
    last = errors.decode("utf-8", "replace").strip().rpartition("\n")[2]
    return last.partition(" ERROR root: ")[2] or last or f"the command exited with status {exit_code}"
