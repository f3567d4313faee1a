"""Executes the steps that call Patroni.

A pod's address may have been reused, even by another cluster. So the member's identity is checked before any request
that does not name its target.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import AbstractAsyncContextManager, AsyncExitStack, suppress
from functools import partial
from http import HTTPStatus
from typing import Any

from pgherd.act import objects
from pgherd.act.poolers import PauseFor, Replacement
from pgherd.act.waiting import becomes_true, note_server, wait_for_promotion, wait_for_stop
from pgherd.errors import NotFound, PatroniError, PgherdError, Unreachable
from pgherd.facts.members import Member, MemberRole
from pgherd.kube.client import Kube
from pgherd.kube.resources import PODS
from pgherd.patroni.client import UNAUTHORIZED, Members
from pgherd.plan.leadership.election import GrantLead
from pgherd.plan.members.repetition import restart_record
from pgherd.plan.operations.steps import COPYING, Failover, RebuildMember, ReloadMember
from pgherd.plan.steps import PatchDynamicConfiguration, RecreatePod, RestartMember, Switchover
from pgherd.postgres.connection import Address, connect
from pgjobs.writer import version

_UNAVAILABLE = 503
ALIVE_WITHIN = 3.0
"""Seconds to wait for a leader that may be dead."""
SYNCHRONOUS_WITHIN = 15.0
"""Seconds for one of Patroni's default cycles, and for its check of a new synchronous standby."""
CHECKPOINT_WITHIN = 10.0

_Action = Callable[[], Coroutine[Any, Any, None]]


async def patch_configuration(patroni: Members, step: PatchDynamicConfiguration) -> None:
    """Patch through the first member that answers; raises the last error when none does.

    Raises Unreachable if the configuration is not the expected one. pgherd's image checks that again with the write.
    """
    failure: PatroniError | Unreachable = Unreachable(f"Patroni of {step.cluster}: no member has an address")
    for address in step.addresses:
        try:
            client = patroni.at(address)
            _require(address, step.cluster, (await client.status()).scope)
            if step.expects and version(await client.config()) != step.expects:
                raise PatroniError("another version", code=HTTPStatus.PRECONDITION_FAILED)
            await client.patch_config(step.patch, expects=step.expects)
        except (PatroniError, Unreachable) as error:
            # Another member may not have seen the change yet.
            if isinstance(error, PatroniError) and error.code == HTTPStatus.PRECONDITION_FAILED:
                raise Unreachable(f"Patroni of {step.cluster}: its record has changed; the next pass retries") from None
            failure = error
        else:
            return
    raise failure


async def wait_for_synchronous_standby(patroni: Members, address: str) -> None:
    """Let a replica that has just restarted become synchronous again, so that the primary's restart can keep it."""
    client = patroni.at(address, timeout=ALIVE_WITHIN)

    async def is_settled() -> bool:
        view = await client.cluster()
        has_primary = view.leader is not None and view.leader.role is not MemberRole.STANDBY_LEADER
        replicas = [member for member in view.members if not member.is_leader]
        return not (has_primary and replicas) or any(replica.is_synchronous for replica in replicas)

    with suppress(PatroniError, Unreachable):
        if (await client.config()).get("synchronous_mode"):
            await becomes_true(SYNCHRONOUS_WITHIN, is_settled)


async def write_checkpoint(primary: Address) -> None:
    """Write a checkpoint while pooled clients still work. It leaves little for Patroni's, during which they wait."""

    async def write() -> None:
        with suppress(PgherdError):
            async with connect(primary, writable=True, timeout=round(ALIVE_WITHIN)) as connection:
                await connection.execute("CHECKPOINT")

    # A timeout around the statement would wait for the answer to its cancellation.
    writing = asyncio.create_task(write())
    try:
        await asyncio.wait([writing], timeout=CHECKPOINT_WITHIN)
    finally:
        writing.cancel()


async def restart(patroni: Members, step: RestartMember) -> None:
    """Restart a member, unless it has already restarted or no longer needs to.

    A slow restart counts as done once it has begun: the member is then unhealthy, so no other one restarts. Raises
    Unreachable if Patroni is busy with another action. The next pass observes the result.
    """
    client = patroni.at(step.address)
    status = await client.status()
    _require(step.address, step.member, status.name)
    if step.started_at and status.started_at != step.started_at:
        return
    try:
        await client.restart(only_if_pending=not step.started_at)
    except Unreachable:
        now = await patroni.at(step.address, timeout=ALIVE_WITHIN).status()
        if not now.is_changing and now.started_at in ("", status.started_at):
            raise
    except PatroniError as refusal:
        if refusal.code != _UNAVAILABLE:
            raise
        if step.started_at:
            raise Unreachable(str(refusal)) from refusal
        if (await client.status()).pending_restart:
            raise


async def record_futile_restart(kube: Kube, patroni: Members, step: RestartMember) -> None:
    """Annotate the pod if the restarted server still needs a restart. Without an answer, the next attempt decides."""
    if not step.namespace:
        return
    with suppress(PatroniError, Unreachable, NotFound):
        status = await patroni.at(step.address, timeout=ALIVE_WITHIN).status()
        if status.pending_restart and status.started_at and not status.is_changing:
            record = restart_record(status.started_at, step.reason, step.attempt)
            await kube.patch(PODS.at(step.namespace, step.member), {"metadata": {"annotations": record}})


async def recreate(kube: Kube, patroni: Members, step: RecreatePod, pause: PauseFor) -> None:
    """Delete the pod of a primary that no replica can replace. Clients wait until it is back."""
    ref = PODS.at(step.namespace, step.name)
    pod = await kube.find(ref)

    async def has_ended() -> bool:
        """True if the pod is gone, or if a precondition has kept it."""
        now = await kube.find(ref)
        return now is None or not now.metadata.deleting

    address = pod.status.pod_ip if pod is not None else ""
    has_stopped = await note_server(patroni, address) if address else has_ended
    async with pause(Replacement(has_stopped, has_ended)):
        await objects.delete(kube, step)


async def switchover(patroni: Members, step: Switchover) -> None:
    """Switch over, and return once the candidate is the leader.

    If the leader's pod predates the superuser's password, it rejects the login. The request then goes to the candidate,
    which has already been recreated. Raises Unreachable if Patroni does not know the outcome (503).
    """
    try:
        try:
            await patroni.at(step.address).switchover(step.leader, step.candidate)
        except PatroniError as refusal:
            if refusal.code != UNAUTHORIZED or not step.candidate_address:
                raise
            await patroni.at(step.candidate_address).switchover(step.leader, step.candidate)
    except PatroniError as refusal:
        if refusal.code == _UNAVAILABLE:
            raise Unreachable(str(refusal)) from refusal
        raise


async def switchover_in_pause(patroni: Members, step: Switchover, pause: AbstractAsyncContextManager[None]) -> None:
    """Like :func:`switchover`. The pause ends with the promotion, which Patroni's answer follows by up to a second."""
    promotion = partial(wait_for_promotion, patroni, step.candidate_address, step.candidate)
    await _in_pause(pause, partial(switchover, patroni, step), promotion)


async def restart_in_pause(patroni: Members, step: RestartMember, pause: AbstractAsyncContextManager[None]) -> None:
    """Like :func:`restart`. Once the old server has stopped, the poolers find the new one before Patroni answers."""
    await _in_pause(pause, partial(restart, patroni, step), partial(wait_for_stop, step.address))


async def _in_pause(pause: AbstractAsyncContextManager[None], send: _Action, wait_until_safe: _Action) -> None:
    """Send a request in the pause. The pause ends when either action has ended, and the request goes on."""
    async with AsyncExitStack() as tasks:
        async with pause:
            request = asyncio.create_task(send())
            tasks.callback(request.cancel)
            safety = asyncio.create_task(wait_until_safe())
            tasks.callback(safety.cancel)
            await asyncio.wait((request, safety), return_when=asyncio.FIRST_COMPLETED)
        await request


async def operate(patroni: Members, step: Failover | GrantLead | ReloadMember | RebuildMember) -> None:
    """Run a step that is one request to a member."""
    match step:
        case Failover():
            await failover(patroni, step)
        case GrantLead():
            await grant_lead(patroni, step)
        case ReloadMember():
            await reload(patroni, step)
        case RebuildMember():
            await rebuild(patroni, step)


async def failover(patroni: Members, step: Failover) -> None:
    """Promote the member. Raises Unreachable if Patroni does not know the outcome.

    Raises PatroniError if another member has become the primary, because its newest rows would be lost.
    """
    client = patroni.at(step.address)
    _require(step.address, step.member, (await client.status()).name)
    leader = (await client.cluster()).leader
    if leader is not None and leader.name != step.member and await _is_primary(patroni, leader):
        raise PatroniError(f"{leader.name} is now the primary; request a Switchover, which loses no data")
    try:
        await client.failover(step.member)
    except PatroniError as refusal:
        if refusal.code == _UNAVAILABLE:
            raise Unreachable(str(refusal)) from refusal
        raise


async def grant_lead(patroni: Members, step: GrantLead) -> None:
    """Return once the member has the lock. Raises Unreachable if the comparison is outdated."""
    client = patroni.at(step.address)
    _require(step.address, step.member, (await client.status()).name)
    try:
        await client.lead(step.grant)
    except PatroniError as refusal:
        if refusal.code == HTTPStatus.CONFLICT:
            raise Unreachable(str(refusal)) from refusal
        raise


async def _is_primary(patroni: Members, leader: Member) -> bool:
    """Ask the member itself, because other members have stale information about one that has died."""
    try:
        status = await patroni.at(leader.host, timeout=ALIVE_WITHIN).status()
    except (PatroniError, Unreachable):
        return False
    return status.name in ("", leader.name) and (status.role, status.state) == ("primary", "running")


async def reload(patroni: Members, step: ReloadMember) -> None:
    """Have Patroni and PostgreSQL of one member read their configuration again."""
    client = patroni.at(step.address)
    _require(step.address, step.member, (await client.status()).name)
    await client.reload()


async def rebuild(patroni: Members, step: RebuildMember) -> None:
    """Start reinitializing a replica, without waiting for the copy."""
    client = patroni.at(step.address)
    status = await client.status()
    _require(step.address, step.member, status.name)
    if step.repeated and status.state in COPYING:
        return
    # A server that had no start time may have finished its start since, on the old data.
    if not step.started_at or status.started_at in ("", step.started_at):
        await client.reinitialize(force=True)


def _require(address: str, member: str, name: str) -> None:
    """Raise Unreachable if the names differ. Patroni before 3.3 reports no name, which is accepted."""
    if name and name != member:
        raise Unreachable(f"Patroni at {address} is {name} now, not {member}; the next pass retries")
