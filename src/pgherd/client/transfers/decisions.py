"""The switch, the return, the confirmation and the cancellation, for the command line and the console.

Invariant: in each state, one of them leads to the end, and a refusal names only those that are allowed.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import dataclass, field

from pgherd.client.session import Session
from pgherd.client.transfers import applications, manifest
from pgherd.client.transfers.interruption import Interruption
from pgherd.client.transfers.section import Edit
from pgherd.client.transfers.state import NEEDS_USER, Say, State, Stopped, Watch, read_state
from pgherd.errors import Forbidden, PgherdError
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.kube.resources import POSTGRESQLS, SECRETS
from pgherd.plan.operations.transfer import has_returned, has_switched
from pgjobs import Phase
from pgjobs.differences import unaccepted
from pgjobs.keys import ADDED_USERS, TRANSFER_ABANDONED
from pgjobs.transfer import Stage

QUESTIONS = {
    "switch": "Move the writes to the target? The source becomes read-only, and its sessions are closed. {effect}",
    "back": "Return the writes to the source? No rows are lost. Sessions are disconnected, and writes pause briefly.",
    "confirm": "Finish the {direction}? There will be no way back, and the source stays read-only.",
    "cancel": "Cancel the {direction}? The copy is dropped, and the source stays as it is.",
    "abandon": "End the {direction} without the other server? A copy in this cluster that was never switched to is "
    "dropped. If the server returns, you must drop its slots, or its disk fills.",
}
CLEANUP_FAILS_FOR = 30.0
"""Seconds for which a cleanup may fail before the user gets its fixes."""
WITHDRAWN_WITHIN = 30.0


@dataclass(frozen=True)
class Decision:
    """A request that :func:`carry_out` executes once the user has answered ``question``.

    ``secrets`` are the applications'. ``warning`` is about a tool that will take the request back.
    """

    state: State
    mode: str
    question: str
    changes: Edit = field(default_factory=Edit)
    secrets: tuple[str, ...] = ()
    deployments: tuple[str, ...] = ()
    warning: str = ""


def refusal(state: State, mode: str) -> str:
    """Return why the mode is not allowed now, with the fix; empty if it is."""
    it = f"the {state.direction} of {state.name}"
    command = state.command
    if state.operation is None and state.section is None:
        option = "--from" if state.direction == "import" else "--to"
        return f"{state.name} has no {state.direction}. To start one: {command} {option} URL"
    if state.is_ending or state.has_returned:
        allowed = (
            ("back", "confirm", "cancel") if state.has_returned else ("confirm" if state.is_switched else "cancel",)
        )
        return "" if mode in (*allowed, "abandon") else f"{it} is being cleaned up. To see it: {command} --{allowed[0]}"
    if state.is_complete:
        is_end = mode in ("confirm", "cancel")
        return "" if is_end else f"{it} is complete. To remove spec.{state.direction}: {command} --confirm"
    if state.operation is None:
        fix = f"pgherd status {state.name} shows why, and {command} --cancel withdraws it"
        return "" if mode == "cancel" else f"{it} has not started. To fix: {fix}"
    return _refusal_after_switch(state, mode) if state.is_switched else _refusal_before_switch(state, mode)


def _refusal_before_switch(state: State, mode: str) -> str:
    if mode == "abandon":
        return f"--abandon only ends a cleanup that fails. To fix: {state.command} --cancel"
    is_allowed = mode in ("switch", "cancel")
    return "" if is_allowed else f"the writes have not moved yet. To fix: {state.command} --switch, or --cancel"


def _refusal_after_switch(state: State, mode: str) -> str:
    reason = state.reported.no_way_back
    if mode == "abandon":
        return f"--abandon only ends a cleanup that fails. To fix: {state.command} --confirm"
    if mode in ("back", "cancel") and reason:
        return f"the writes have moved, and there is no way back: {reason}. To fix: {_detour(state)}"
    return f"the writes have moved. To fix: {state.command} --back, or --confirm" if mode == "cancel" else ""


def _detour(state: State) -> str:
    """Return how the rows get to the source without the way back."""
    move = (
        f"export {state.name} --to URL --address HOST:PORT"
        if state.direction == "import"
        else f"import {state.name} --from URL"
    )
    return f"{state.command} --confirm, then move the databases back with pgherd {move} --database NAME=NEW_NAME"


def require_no_stray_writes(state: State, changes: Edit) -> None:
    """Raise PgherdError if the source has taken writes since the switch, unless ``changes`` accept them."""
    found = unaccepted(state.reported.stray_writes, changes.added.get("accepted", ()))
    if found and not state.is_ending:
        raise PgherdError("\n  ".join([f"{state.command} --confirm would leave writes behind:", *map(str, found)]))


async def prepare(session: Session, name: str, direction: str, mode: str, changes: Edit | None = None) -> Decision:
    """Change nothing. ``changes`` go into the section with a switch or a return. Raises PgherdError for a refusal."""
    state = await read_state(session, name, direction)
    if reason := refusal(state, mode):
        raise PgherdError(reason)
    changes = changes or Edit()
    if mode == "confirm":
        require_no_stray_writes(state, changes)
    section = manifest.edited(state, changes) if mode in ("switch", "back") else {}
    effect = "Writes stop for the whole copy." if section.get("method") == "dump" else "Writes pause for a few seconds."
    if not section.get("wayBack"):
        effect += " There is no way back without --way-back."
    # A cancellation can meet a switch that is being decided.
    may_move = mode == "back" or (not state.is_redirected and (mode == "switch" or state.stage == Stage.SWITCH))
    secrets = await applications.secrets_of(session, name) if may_move else []
    deployments = tuple(await applications.readers(session, secrets))
    question = QUESTIONS[mode].format(direction=direction, effect=effect)
    if state.is_complete:
        question = f"The {direction} has ended. Remove spec.{direction}?"
    elif deployments and mode in ("switch", "back"):
        question += f" These Deployments restart: {', '.join(deployments)}."
    warning = manifest.edit_of(session, state, {**section, "stage": mode} if section else None).warning
    return Decision(state, mode, question, changes, tuple(one.metadata.name for one in secrets), deployments, warning)


async def edit(session: Session, name: str, direction: str, changes: Edit) -> None:
    """Change the section of a running transfer. Raises PgherdError if there is none."""
    await manifest.edit(session, await read_state(session, name, direction), changes)


async def carry_out(session: Session, decision: Decision, say: Say) -> str:
    """Return the result, in lines. ``say`` gets the progress. Raises PgherdError if the user is needed.

    A switch or a return that fails is withdrawn, so that it cannot happen later without the user.
    """
    interruption = Interruption(session, decision.state, decision.secrets, decision.deployments)
    watch = Watch(session, decision.state, say, interruption.observe)
    try:
        result = await _steps(session, decision, watch)
    except PgherdError:
        for line in await interruption.lines():
            say(line)
        raise
    else:
        following = [f"next: {watch.state.command} --confirm"] if watch.state.is_switched else []
        return "\n".join([result, *await interruption.lines(), *following])
    finally:
        interruption.stop()


async def _steps(session: Session, decision: Decision, watch: Watch) -> str:
    state = decision.state
    mode = decision.mode
    if mode in ("switch", "back") and not state.has_returned:
        state = await _move(session, decision, watch)
        if state.report is not None and state.phase is Phase.SWITCHED:
            return state.report.message
    elif mode == "cancel" and state.operation is not None and not (state.is_ending or state.has_returned):
        state = await _stop_switch(session, watch)
    elif mode == "confirm" and state.is_switched != state.is_redirected:
        # Until the status shows the switch, removing the section means a cancellation.
        state = await watch.until(lambda now: now.is_switched == now.is_redirected)
    elif mode == "abandon":
        patch = {"metadata": {"annotations": {TRANSFER_ABANDONED.format(state.direction): state.request.id}}}
        await session.kube.patch(POSTGRESQLS.at(session.namespace, state.name), patch)

    def removed(now: State) -> None:
        if now.operation is not None and now.stage not in (state.stage, Stage.END):
            raise PgherdError(f"another request has replaced --{mode}. To see it: {now.command}")

    # A section that was added during the cleanup belongs to the next transfer.
    if not state.is_ending:
        watch.follow(await manifest.write(session, state, removed))
    result = await finish(session, watch)
    if watch.result is not None and (problem := opposite_outcome(mode, watch.result)):
        raise PgherdError(f"{result}\n{problem}")
    return result


def opposite_outcome(mode: str, ended: PostgresOperation) -> str:
    """Return a warning if a cancellation has ended as a confirmation, or the reverse; otherwise nothing."""
    is_completed = ended.status.phase == "Succeeded"
    if mode == "cancel" and is_completed and not has_returned(ended):
        return "--cancel came too late, and the source is read-only. To fix: connect the applications to the target"
    if mode == "confirm" and not is_completed:
        return (
            "--confirm found no switch, as can happen after a failover. To fix: keep using the source, and start again"
        )
    return ""


async def _move(session: Session, decision: Decision, watch: Watch) -> State:
    state = decision.state
    mode = decision.mode
    is_running = state.stage == mode and state.phase not in NEEDS_USER
    if not is_running and (mode == "back") == state.is_switched:
        # The worker tries once for each request, so an earlier one is withdrawn first.
        state = watch.follow(
            await manifest.edit(session, state, decision.changes, "follow" if mode == "switch" else "switch")
        )
        if mode == "switch":
            state = await watch.until_phase(Phase.READY, Phase.SWITCHED)
        elif decision.state.stage == Stage.BACK:
            await watch.until(_has_answered)
    watch.follow(await manifest.edit(session, state, decision.changes, mode))
    try:
        state = await (watch.until_phase(Phase.SWITCHED) if mode == "switch" else _until_returned(watch))
    except Stopped as stop:
        watch.follow(await manifest.edit(session, state, Edit(), "switch" if stop.state.is_switched else "follow"))
        with suppress(TimeoutError):
            async with asyncio.timeout(WITHDRAWN_WITHIN):
                await watch.until(_has_answered)
        if mode == "back" and (reason := refusal(watch.state, mode)):
            raise PgherdError(reason) from None
        raise
    if mode == "switch" and watch.result is not None and not has_switched(watch.result):
        raise PgherdError(f"the {state.direction} has ended without the switch: {watch.result.status.message}")
    return state


async def _until_returned(watch: Watch) -> State:
    def is_reached(state: State) -> bool:
        if state.report is not None and state.phase in NEEDS_USER and not state.has_returned:
            raise Stopped(state.report.message, state)
        if state.stage != Stage.BACK:
            raise PgherdError(f"another request has replaced --back. To see it: {state.command}")
        return state.has_returned

    return await watch.until(is_reached)


async def _stop_switch(session: Session, watch: Watch) -> State:
    """Withdraw a requested switch. Removing the section at once would confirm it, if it has just been decided.

    Another user may have requested it while this one read the question. So the state after the write decides.
    """
    state = watch.follow(await manifest.edit(session, watch.state, Edit(), "follow"))
    if "stage" in (state.section or ()) and state.operation is not None and state.operation.is_running:
        state = await watch.until(lambda now: _has_answered(now) and now.is_switched == now.is_redirected)
    if state.is_switched:
        raise PgherdError(f"the switch was decided before the cancellation: {refusal(state, 'cancel')}")
    return state


def _has_answered(state: State) -> bool:
    """True if the worker with the current request has observed the servers, so that no earlier one still works."""
    return state.phase not in (None, Phase.START)


async def finish(session: Session, watch: Watch) -> str:
    """Wait for the cleanup, remove what the commands have created, and return the result."""
    loop = asyncio.get_running_loop()
    failing_since = None

    def gives_up(state: State) -> bool:
        nonlocal failing_since
        if state.phase in (*NEEDS_USER, Phase.INTERRUPTED):
            failing_since = failing_since or loop.time()
            return loop.time() - failing_since > CLEANUP_FAILS_FOR
        return False

    state = await watch.until(gives_up)
    if state.report is not None and watch.result is None:
        again = f"{state.command} --{'confirm' if state.is_switched else 'cancel'}"
        option = "--from" if state.direction == "import" else "--to"
        raise PgherdError(
            f"the cleanup fails, and the operator keeps trying: {state.report.message}\n"
            f"If the other server has a new address or password: {again} {option} URL\n"
            f"If it is gone: {state.command} --abandon"
        )
    result = watch.result.status.message if watch.result is not None else f"spec.{state.direction} is removed"
    if state.section is not None or state.operation is not None:
        return result  # the next transfer has begun
    return "\n".join([result, *await _remove_own(session, watch)])


async def _remove_own(session: Session, watch: Watch) -> list[str]:
    """Delete the stored URL, release the applications' Secrets, and return sentences on what stays."""
    state = watch.state
    ref = SECRETS.at(session.namespace, watch.state.own_secret)
    other = await read_state(session, state.name, "export" if state.direction == "import" else "import")
    last = watch.result or next(iter(state.finished), None)
    # The operator releases them only if a worker has reported the end.
    if watch.result is None and other.section is None and other.operation is None:
        await applications.release(session, await applications.secrets_of(session, state.name))
    if watch.secret_name != state.own_secret:
        return []
    added = ""
    try:
        stored = await session.kube.find(ref)
        added = stored.metadata.annotations.get(ADDED_USERS, "") if stored is not None else ""
    except Forbidden as refusal:
        session.unread.add("which roles the import has added to spec.users", refusal)
    await session.kube.delete(ref)
    kept = [name for name in added.split(",") if name in (state.resource["spec"].get("users") or ())]
    is_moved = last is not None and has_switched(last)
    if is_moved or not kept:
        return []
    return [f"these roles stay in spec.users, where the import added them: {', '.join(kept)}"]
