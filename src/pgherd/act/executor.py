"""Runs a plan, section by section.

A section stops at its first failure unless its steps are independent. Sections that depend on a failed one are skipped.
SQL steps continue after a failure, except those, in any section, that need an object whose creation failed (spec
lifecycle 4.6). A step's error becomes a :class:`Failure`. Cancellation and loss of leadership propagate and stop all
work.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, nullcontext
from dataclasses import replace
from functools import partial

from pgherd.act import (
    certificates,
    client_slots,
    etcd,
    initialization,
    jobs,
    members,
    objects,
    operations,
    poolers,
    superuser,
    synchronous_role,
    template_check,
    transfers,
    upgrades,
    volumes,
)
from pgherd.act.clients import Clients, Target
from pgherd.act.databases import SqlRun
from pgherd.act.ebs import Ebs
from pgherd.act.outcome import Failure, LeftOut, Outcome
from pgherd.act.patroni_state import release_lock
from pgherd.errors import Conflict, NotLeading, PgherdError
from pgherd.facts.observed import Observed
from pgherd.kube.claims import read_claims
from pgherd.kube.client import Kube
from pgherd.patroni.client import Members
from pgherd.plan.check_steps import CheckTemplate
from pgherd.plan.children.server_certificate import MakeCertificate
from pgherd.plan.databases.initialization import InitializeDatabase, InstallHelpers
from pgherd.plan.databases.rotation_steps import DrawLogin
from pgherd.plan.databases.sql_steps import SqlStep
from pgherd.plan.leadership.election import GrantLead
from pgherd.plan.members.resize import ResizePod
from pgherd.plan.operations.steps import (
    AbandonTransfer,
    CreateOperation,
    ExchangeData,
    Failover,
    ForOperation,
    NameData,
    ProtectOperation,
    ReadUpgrade,
    RebuildMember,
    RedirectSecrets,
    ReloadMember,
    RequestBackup,
    RunTransfer,
    SubmitJob,
    TakeOver,
)
from pgherd.plan.plan import Plan, Section
from pgherd.plan.poolers.settings import ConfigurePooler
from pgherd.plan.releases import obstacle_to, released_by
from pgherd.plan.steps import (
    Adopt,
    Apply,
    CreateSecret,
    Delete,
    ForgetState,
    PatchDynamicConfiguration,
    PatchObject,
    RecreatePod,
    RestartMember,
    SetSuperuserPassword,
    Step,
    Switchover,
    Wait,
)
from pgherd.plan.store_steps import DeleteWithKeys, ReleaseLock
from pgherd.plan.volumes.last_copy import CLAIM, NOTHING
from pgherd.plan.volumes.provider import AdjustVolume

Watcher = Callable[[Step], None]
"""Called just before each step, to record events and logs."""

Interruption = RestartMember | RecreatePod | Switchover | Failover | TakeOver | ExchangeData | NameData


async def act(plan: Plan, clients: Clients, target: Target, starting: Watcher) -> Outcome:
    """Run all sections. Raises only NotLeading and CancelledError."""
    done: list[Step] = []
    failures: dict[str, tuple[Failure, ...]] = {}
    skipped: list[str] = []
    left_out: list[LeftOut] = []
    databases = SqlRun(clients, target, starting)
    for section in plan.sections:
        if any(need in failures or need in skipped for need in section.needs):
            skipped.append(section.concern)
            continue
        finished, failed = await _run_section(section, clients, target, starting)
        statements = [step for step in section.steps if isinstance(step, SqlStep)]
        if statements and (section.independent or not failed):
            undone = await databases.run(statements)
            missed = {id(item.step) for item in undone}
            finished += [step for step in statements if id(step) not in missed]
            failed += [item for item in undone if isinstance(item, Failure)]
            left_out += [item for item in undone if isinstance(item, LeftOut)]
        done += finished
        if failed:
            failures[section.concern] = tuple(failed)
    return Outcome(tuple(done), failures, tuple(skipped), tuple(left_out))


async def _run_section(
    section: Section, clients: Clients, target: Target, starting: Watcher
) -> tuple[list[Step], list[Failure]]:
    """All steps but the SQL ones."""
    done: list[Step] = []
    failures: list[Failure] = []
    for step in section.steps:
        if isinstance(step, Wait | SqlStep):
            continue
        starting(step)
        try:
            if target.observed is not None:
                await synchronous_role.hand_over_before(Members(clients.http, target.patroni), target.observed, step)
                await _confirm_release(clients.kube, target.observed, step)
            with clients.running.of(step):
                await _run(step, clients, target)
        except NotLeading:
            raise
        except PgherdError as error:
            failures.append(Failure(step, error))
            if not section.independent:
                break
        else:
            done += [] if step.is_routine else [step]
    return done, failures


async def _run(step: Step, clients: Clients, target: Target) -> None:
    clients.check_leadership()
    patroni = Members(clients.http, target.patroni)
    match step:
        case (
            RestartMember()
            | RecreatePod(primary=True)
            | Switchover()
            | Failover()
            | TakeOver()
            | ExchangeData()
            | NameData()
        ):
            await interrupt(clients, target, step)
        case Apply():
            await objects.apply(clients.kube, step)
        case Adopt():
            await objects.adopt(clients.kube, step)
        case CreateSecret():
            await objects.create_secret(clients.kube, step)
        case DrawLogin():
            await objects.draw_login(clients.kube, step)
        case MakeCertificate():
            await certificates.make_certificate(clients.kube, step)
        case InstallHelpers() | InitializeDatabase():
            await initialization.run(clients.kube, target.database, step)
        case Delete() | ForgetState():
            await _delete(clients, patroni, step)
        case ReleaseLock():
            await release_lock(clients.kube, step)
        case CreateOperation() | ProtectOperation():
            await operations.write(clients.kube, step)
        case PatchObject():
            await objects.patch_object(clients.kube, step)
        case CheckTemplate():
            await template_check.check_template(clients.kube, step)
        case ResizePod():
            await objects.resize(clients.kube, step)
        case AdjustVolume():
            await volumes.adjust(clients.kube, step, Ebs(step.region))
        case ConfigurePooler():
            await poolers.configure(clients.http, target.poolers, step)
        case SetSuperuserPassword():
            await superuser.set_password(clients.kube, step)
        case PatchDynamicConfiguration():
            await members.patch_configuration(patroni, step)
        case GrantLead() | ReloadMember() | RebuildMember():
            await members.operate(patroni, step)
        case SubmitJob() | ReadUpgrade():
            await jobs.run(clients.kube, step)
        case RequestBackup():
            await operations.request_backup(clients.kube, step)
        case RunTransfer() | RedirectSecrets() | AbandonTransfer():
            await transfers.run(clients.kube, step)
        case ForOperation():
            await operations.run_for(clients, step, lambda inner: _run(inner, clients, target))
        case _:
            raise PgherdError(f"no executor for {type(step).__name__} ({step.describe()}); this is a bug in pgherd")


async def _delete(clients: Clients, patroni: Members, step: Delete | ForgetState) -> None:
    if isinstance(step, ForgetState):
        await objects.delete_patroni_state(clients.kube, step)
        return
    if isinstance(step, DeleteWithKeys):
        await etcd.delete_keys(patroni, step)
    await objects.delete(clients.kube, step)


async def interrupt(clients: Clients, target: Target, step: Interruption) -> None:
    """Run the step with the poolers paused, if it interrupts the primary. Errors of the step propagate."""
    kube, patroni = clients.kube, Members(clients.http, target.patroni)
    pause = partial(poolers.clients_wait_for, clients, target.poolers)
    match step:
        case RestartMember():
            if step.primary:
                await members.wait_for_synchronous_standby(patroni, step.address)
                await _shorten_pause(clients, target)
            if step.primary and target.poolers is not None:
                await members.restart_in_pause(patroni, step, _clients_wait(clients, target))
            else:
                await members.restart(patroni, step)
            await members.record_futile_restart(kube, patroni, step)
        case Switchover():
            if target.observed is not None:
                await client_slots.copy_before(patroni, target.observed, step)
                clients.check_leadership()
            await _shorten_pause(clients, target)
            await members.switchover_in_pause(patroni, step, _clients_wait(clients, target))
        case Failover():
            async with _clients_wait(clients, target, at_once=True):
                await members.operate(patroni, step)
        case TakeOver():
            await upgrades.take_over(kube, patroni, step, pause)
        case ExchangeData():
            await upgrades.exchange(kube, patroni, step, pause)
        case NameData():
            await upgrades.name_data(kube, patroni, step, pause)
        case RecreatePod():
            await members.recreate(kube, patroni, step, pause)


async def _shorten_pause(clients: Clients, target: Target) -> None:
    if target.poolers is None:
        return
    if target.database is not None:
        await members.write_checkpoint(target.database)
    await poolers.prepare(clients.http, target.poolers)
    clients.check_leadership()


def _clients_wait(clients: Clients, target: Target, *, at_once: bool = False) -> AbstractAsyncContextManager[None]:
    """Clients of the primary's pooler wait during the block, if there is one."""
    if target.poolers is None:
        return nullcontext()
    return poolers.clients_wait(clients, target.poolers, at_once=at_once)


async def _confirm_release(kube: Kube, observed: Observed, step: Step) -> None:
    """Raise Conflict if the step would endanger the last copy or previous data. An error of the read propagates.

    The planner has checked that too, but a claim may have been deleted since the observation.
    """
    if released_by(observed, step) == NOTHING:
        return
    names = [name for instance in observed.instances for name in observed.claim_names_of(instance.name)]
    claims = await read_claims(kube, observed.key.namespace, names)
    current = replace(observed, children={**observed.children, CLAIM: claims}, uncached_claims={})
    if reason := obstacle_to(current, step):
        raise Conflict(reason, code=409)
