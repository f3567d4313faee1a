"""The tables, the lag and the differences of a running import or export, from the primary's pod."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import msgspec

from pgherd.client.refusals import explained
from pgherd.client.session import Session
from pgherd.client.transfers.state import State
from pgherd.errors import Forbidden, PgherdError
from pgherd.kube.jobs import submit
from pgherd.kube.resources import PODS
from pgjobs import READ_TRANSFER, Request
from pgjobs.differences import Difference, unaccepted
from pgjobs.transfer_progress import Progress, ProgressRequest, Selection

TIMEOUT = 45.0
"""Seconds. The pod waits ten for each reading of a server that does not answer."""
MISSING = "Tables and lag are not shown"


@dataclass(frozen=True)
class Details:
    """If the pod has not answered, ``problem`` says why, and ``differences`` are the first ones, from its report.

    ``differences`` is None until the sides have been compared. ``unaccepted`` counts those that prevent the switch.
    """

    progress: Progress | None = None
    problem: str = ""
    differences: Sequence[Difference] | None = None
    unaccepted: int = 0


async def read_details(session: Session, state: State, selection: Selection) -> Details:
    """Ask the primary's pod. The caller needs ``pods/exec``, but no right to read Secrets."""
    if not state.leader:
        return _from_report(state, f"{MISSING}, because the cluster has no primary.")
    arguments = ProgressRequest(
        **msgspec.structs.asdict(state.request), selection=selection, is_switched=state.is_switched
    )
    pod = PODS.at(session.namespace, state.leader)
    request = Request.of(READ_TRANSFER, arguments)
    try:
        progress = msgspec.convert(await submit(session.kube, pod, request, timeout=TIMEOUT, reads=True), Progress)
    except Forbidden as refusal:
        return _from_report(state, f"{MISSING}: {explained(refusal)}")
    except (PgherdError, msgspec.ValidationError) as error:
        return _from_report(state, f"{MISSING}: {error}")
    if progress.comparison is None:
        return Details(progress)
    differences = progress.comparison.differences
    return Details(progress, "", differences, len(unaccepted(differences, accepted_in(state))))


def accepted_in(state: State) -> frozenset[str]:
    """Return the ids of the accepted differences."""
    return frozenset((state.section or {}).get("accepted") or ())


def _from_report(state: State, problem: str) -> Details:
    reported = state.reported
    return Details(None, problem, reported.differences or None, reported.unaccepted)
