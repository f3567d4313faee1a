"""The page of an import or export, and the pages that confirm a decision on it."""

from __future__ import annotations

import hashlib
import time
from functools import partial
from typing import Any

from pgherd.client.transfers import decisions, manifest
from pgherd.client.transfers.section import Edit
from pgherd.client.transfers.state import State, read_state
from pgherd.client.views.transfer_progress import Details, accepted_in, read_details
from pgherd.errors import Forbidden, NotFound, PgherdError
from pgherd.ui import transfer_view as view
from pgherd.ui.page_request import Page, PageRequest, address, go_to
from pgherd.ui.transfer_runs import Run
from pgjobs.differences import unaccepted
from pgjobs.transfer_progress import MAX_OBJECTS, Selection

TITLES = {
    "cancel": "Cancel the {direction}?",
    "back": "Return the writes to the source?",
    "switch": "Move the writes to the target?",
    "confirm": "Finish the {direction}?",
    "abandon": "End the {direction} without the other server?",
}
FRESH = 5.0
"""Seconds for which an open page reuses the pod's answer, unless the worker has reported something new."""
AT_ONCE = 100
"""Differences that one page offers to accept."""


async def transfer(direction: str, request: PageRequest) -> Page:
    """Show the running transfer, or how the last one ended."""
    key, state = request.key, await read_state(request.session, request.key.name, direction)
    asked = {name: text for name in view.PARAMETERS if (text := request.query(name))}
    details = await _details(request, state, view.selection_of(asked)) if state.operation else Details()
    common = _common(request, direction)
    content = {
        **common,
        **view.content(state, details, common["base"], asked),
        "run": request.console.runs.last(request.person.key, key, view.id_of(state)),
        "offers": await request.offers(),
    }
    return Page("transfer.html", content, key, live=True)


async def decide(direction: str, mode: str, request: PageRequest) -> Page:
    """Show what the decision does (GET), or start it (POST). It starts only if the user has seen this consequence."""
    key, session, is_posted = request.key, request.session, request.http.method == "POST"
    state, offers = await read_state(session, key.name, direction), await request.offers()
    refusal = decisions.refusal(state, mode)
    decision = None if refusal else await decisions.prepare(session, key.name, direction, mode)
    state, question = (decision.state, decision.question) if decision else (state, "")
    seen = hashlib.sha256(f"{view.id_of(state)} {question}".encode()).hexdigest()
    if is_posted and "edit" not in offers:
        raise Forbidden(f"cannot change the {direction} of {key}: {offers.reason('edit')}", code=403)
    if is_posted and decision is not None and (await request.http.form()).get("seen") == seen:
        work, changed = partial(decisions.carry_out, session, decision), partial(request.console.changes.notify, key)
        request.console.runs.start(request.person.key, key, Run(mode, view.id_of(state)), work, changed)
        return go_to(address(key, f"/{direction}"))
    title = TITLES[mode].format(direction=direction)
    content = {
        **_common(request, direction),
        "mode": mode,
        "label": view.LABELS[mode],
        "title": title,
        "consequence": question.removeprefix(title).strip(),
        "summary": view.summary(state),
        "refusal": refusal,
        "undone": decision.warning if decision else "",
        "seen": seen,
        "is_outdated": is_posted,
        "offers": offers,
    }
    return Page("transfer_decision.html", content, key, 409 if is_posted else 200)


async def accept(direction: str, request: PageRequest) -> Page:
    """Show the difference ``id``, or all that prevent the switch (GET). Accept or withdraw those shown (POST)."""
    key, wanted = request.key, request.query("id")
    state = await read_state(request.session, key.name, direction)
    if state.operation is None:
        raise NotFound(f"no {direction} of {key} is running", code=404)
    if request.http.method == "POST":
        form = await request.http.form()
        if form.get("transfer") != view.id_of(state):
            raise PgherdError(f"another {direction} has started since this page was opened. To fix: open it again")
        added, removed = ([str(one) for one in form.getlist(name)] for name in ("accept", "withdraw"))
        changes = Edit(added={"accepted": added}, removed={"accepted": removed})
        await decisions.edit(request.session, key.name, direction, changes)
        return go_to(address(key, f"/{direction}"))
    details, accepted = await read_details(request.session, state, Selection(difference=wanted)), accepted_in(state)
    known = details.differences or ()
    chosen = [one for one in known if one.id == wanted] if wanted else unaccepted(known, accepted)
    if not chosen:
        problem = f"the last comparison has no difference {wanted or 'that needs a decision'}"
        raise NotFound(details.problem or problem, code=404)
    chosen, withdraws = chosen[:AT_ONCE], wanted in accepted
    flags = " ".join(f"--{'no-' if withdraws else ''}accept {one.id}" for one in chosen)
    ids = {"accepted": [one.id for one in chosen]}
    section = (Edit(removed=ids) if withdraws else Edit(added=ids)).applied_to(state.section or {})
    content = {
        **_common(request, direction),
        "undone": manifest.edit_of(request.session, state, section).warning,
        "transfer": view.id_of(state),
        "chosen": chosen,
        "further": 0 if wanted else max(0, details.unaccepted - len(chosen)),
        "accepted": accepted,
        "withdraws": withdraws,
        "is_open": chosen[0].needs_acceptance and state.section is not None and not state.is_switched,
        "most_objects": MAX_OBJECTS,
        "command": f"pgherd {direction} {key.name} {flags} -n {key.namespace}",
        "offers": await request.offers(),
    }
    return Page("transfer_accept.html", content, key)


def _common(request: PageRequest, direction: str) -> dict[str, Any]:
    return {"key": request.key, "direction": direction, "base": address(request.key, f"/{direction}")}


async def _details(request: PageRequest, state: State, selection: Selection) -> Details:
    """Each answer starts a program in the pod, and a page is also rendered for changes that do not concern it."""
    subject = (state.report, state.section, state.is_switched)
    known, at, details = request.kept.get("details", (None, 0.0, Details()))
    assert isinstance(details, Details)
    if known != subject or time.monotonic() > at + FRESH:
        details = await read_details(request.session, state, selection)
        request.kept["details"] = (subject, time.monotonic(), details)
    request.unread.sentences.extend(details.progress.unread if details.progress else ())
    return details


PAGES = tuple(
    (f"/{direction}{below}", handler, method)
    for direction in ("import", "export")
    for below, handler, methods in (
        ("", partial(transfer, direction), ("GET",)),
        ("/accept", partial(accept, direction), ("GET", "POST")),
        *((f"/{mode}", partial(decide, direction, mode), ("GET", "POST")) for mode in TITLES),
    )
    for method in methods
)
"""The routes below a cluster's address."""
