"""Steps during which the cluster accepts no writes. Clients of the poolers wait meanwhile."""

from __future__ import annotations

from contextlib import AbstractAsyncContextManager, nullcontext

from pgherd.act import members, poolers, upgrades
from pgherd.act.clients import Clients, Target
from pgherd.patroni.client import Members
from pgherd.plan.operations.steps import ExchangeData, Failover, NameData, TakeOver
from pgherd.plan.steps import RecreatePod, RestartMember, Switchover

Interruption = RestartMember | RecreatePod | Switchover | Failover | TakeOver | ExchangeData | NameData


async def interrupt(clients: Clients, target: Target, step: Interruption) -> None:
    """Run the step with the poolers paused. Errors of the step propagate."""
    kube, patroni = clients.kube, Members(clients.http, target.patroni)
    match step:
        case RestartMember():
            async with _clients_wait(clients, target):
                await members.restart(patroni, step)
        case Switchover():
            async with _clients_wait(clients, target):
                await members.switchover(patroni, step)
        case Failover():
            async with _clients_wait(clients, target, at_once=True):
                await members.operate(patroni, step)
        case TakeOver():
            await upgrades.take_over(kube, patroni, step, _clients_wait(clients, target))
        case ExchangeData():
            await upgrades.exchange(kube, patroni, step, _clients_wait(clients, target, poolers.LONG))
        case NameData():
            await upgrades.name_data(kube, patroni, step, _clients_wait(clients, target, poolers.LONG))
        case RecreatePod():
            await upgrades.recreate(kube, patroni, step, _clients_wait(clients, target, poolers.LONG))


def _clients_wait(
    clients: Clients, target: Target, seconds: int = poolers.SHORT, *, at_once: bool = False
) -> AbstractAsyncContextManager[None]:
    """Clients of the primary's pooler wait during the block, if there is one."""
    if target.poolers is None:
        return nullcontext()
    return poolers.clients_wait(clients.http, target.poolers, seconds, at_once=at_once)
