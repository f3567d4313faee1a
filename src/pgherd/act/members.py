"""Executors of the steps that ask Patroni for something.

An address may belong to another pod by now, of another cluster even. So a member is asked who it is before it is told
anything that it would do for anybody.
"""

from __future__ import annotations

from pgherd.errors import PatroniError, Unreachable
from pgherd.facts.members import Member
from pgherd.patroni.client import UNAUTHORIZED, Members
from pgherd.plan.operations.steps import COPYING, Failover, RebuildMember, ReloadMember
from pgherd.plan.steps import PatchDynamicConfiguration, RestartMember, Switchover

_UNAVAILABLE = 503
ALIVE_WITHIN = 3.0
"""Seconds for a leader to answer that may be dead."""


async def patch_configuration(patroni: Members, step: PatchDynamicConfiguration) -> None:
    """Patch through the first member that answers; raises the last error when none does."""
    failure: PatroniError | Unreachable = Unreachable(f"Patroni of {step.cluster}: no member has an address")
    for address in step.addresses:
        try:
            client = patroni.at(address)
            _require(address, step.cluster, (await client.status()).scope)
            await client.patch_config(step.patch)
        except (PatroniError, Unreachable) as error:
            failure = error
        else:
            return
    raise failure


async def restart(patroni: Members, step: RestartMember) -> None:
    """Restart one member. That no restart is pending any more, or that it has been restarted since, is as good.

    Raises Unreachable when Patroni is busy with another action on the member: the next look tells what that was.
    """
    client = patroni.at(step.address)
    status = await client.status()
    _require(step.address, step.member, status.name)
    if step.started_at and status.started_at != step.started_at:
        return
    try:
        await client.restart(only_if_pending=not step.started_at)
    except PatroniError as refusal:
        if refusal.code != _UNAVAILABLE:
            raise
        if step.started_at:
            raise Unreachable(str(refusal)) from refusal
        if (await client.status()).pending_restart:
            raise


async def switchover(patroni: Members, step: Switchover) -> None:
    """Hand over; returns when Patroni says that the candidate leads.

    Any member can be asked. A leader whose pod is older than the superuser's password refuses ours; its candidate has
    been made anew by then. Raises Unreachable when Patroni itself does not know what came of it (503): the next look
    tells.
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


async def operate(patroni: Members, step: Failover | ReloadMember | RebuildMember) -> None:
    """What only a ``PostgresOperation`` asks of a member."""
    match step:
        case Failover():
            await failover(patroni, step)
        case ReloadMember():
            await reload(patroni, step)
        case RebuildMember():
            await rebuild(patroni, step)


async def failover(patroni: Members, step: Failover) -> None:
    """Have Patroni promote the member; raises Unreachable when Patroni itself does not know what came of it.

    Raises PatroniError when another member leads and takes writes by now: rows that only that one has would be lost.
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


async def _is_primary(patroni: Members, leader: Member) -> bool:
    """By its own word: what others know of a member that has died is old."""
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
    """Have a replica copy its data anew; returns when that has begun."""
    client = patroni.at(step.address)
    status = await client.status()
    _require(step.address, step.member, status.name)
    if step.repeated and status.state in COPYING:
        return
    if status.started_at in ("", step.started_at):
        await client.reinitialize(force=True)


def _require(address: str, member: str, name: str) -> None:
    """Raises Unreachable. Patroni before 3.3 does not say its name, and then nothing is known against it."""
    if name and name != member:
        raise Unreachable(f"Patroni at {address} is {name} now, not {member}; the next pass retries")
