"""Runs the upgrade program in a database pod, with the Zalando operator's interface (spec lifecycle 6.4).

The program runs in the background, so it survives the loss of the connection, the operator or the API server. It logs
to ``last_upgrade.log``. Progress is reported on the pod (``facts.upgrades``): by pgherd's image itself, or by the
operator for Spilo, whose script only writes a log.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import shlex
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager

from pgherd.act import objects
from pgherd.errors import Conflict, Fenced, PatroniError, PgherdError, Unreachable
from pgherd.facts.upgrades import SCRIPT, read_report
from pgherd.kube.client import Kube
from pgherd.kube.execute import Command, execute
from pgherd.kube.resources import PODS
from pgherd.patroni.client import Members
from pgherd.plan.operations.steps import (
    CopyBeside,
    ExchangeData,
    ForgetFormerData,
    GiveUp,
    NameData,
    ReadUpgrade,
    StartUpgrade,
    TakeOver,
    copy_of,
)
from pgherd.plan.steps import RecreatePod

PodProgram = StartUpgrade | CopyBeside | GiveUp | TakeOver | ExchangeData | ReadUpgrade | ForgetFormerData
CONTAINER = "postgres"
TIMEOUT = 30.0
CRITICAL = "critical-operation"
"""Label of pods that may not be evicted (spec objects 7). Patroni takes it off where it runs."""
BY_SCRIPT = "by its script"
"""Output that identifies an image whose script does not report its progress."""
# PGHERD_POD_ROOT is empty in a container; under localkube it holds the pod's files. Spilo may run as root. In
# restricted pods the home directory is read-only, but /run is writable.
AS_POSTGRES = """
for folder in "$PGHERD_POD_ROOT${{PGHOME:-/home/postgres}}" "$PGHERD_POD_ROOT"/run; do
  if [ -w "$folder" ]; then break; fi
done
cd "$folder" || exit 1
export program="$PGHERD_POD_ROOT"/scripts/inplace_upgrade.py
test -e "$program" || {{ echo "this image has no /scripts/inplace_upgrade.py" >&2; exit 1; }}
script={script}
if [ "$(id -u)" = 0 ]; then exec su postgres -c "$script"; else exec sh -c "$script"; fi
"""
# Spilo's script takes only the number of members, and prefers the bin directory in SPILO_CONFIGURATION to PGVERSION
# (spec instance 1.19). It is started once per operation.
START = f"""
export PGVERSION={{version}} PGHERD_OPERATION={{operation}}
: >last_upgrade.log || exit 1
if grep -q pgherd_instance "$program"; then
  setsid python3 "$program" {{arguments}} >last_upgrade.log 2>&1 </dev/null &
  exit
fi
echo {BY_SCRIPT}
if {{only_check}} || [ "$(cat last_upgrade.operation 2>/dev/null)" = "$PGHERD_OPERATION" ]; then exit; fi
export SPILO_CONFIGURATION="$(printf %s "$SPILO_CONFIGURATION" |
  sed 's|/usr/lib/postgresql/[0-9]*/bin|/usr/lib/postgresql/{{version}}/bin|')"
rm -f last_upgrade.status last_upgrade.pid
echo "$PGHERD_OPERATION" >last_upgrade.operation
setsid sh -c 'echo $$ >last_upgrade.pid; python3 "$program" {{members}}; echo $? >last_upgrade.status' \\
  >last_upgrade.log 2>&1 </dev/null &
until [ -s last_upgrade.pid ]; do sleep 0.1; done
"""
IN_BACKGROUND = """
export PGVERSION={version} PGHERD_OPERATION={operation}
setsid python3 "$program" {arguments} >>last_upgrade.log 2>&1 </dev/null &
"""
HELD = 'touch "$PGHERD_POD_ROOT${PGROOT:-/home/postgres/pgdata/pgroot}/upgrade/held"'
"""Tells the pod that clients are paused (``pgherd_instance.jobs.cutover.stop``)."""
NAME_DATA = ("sh", "-c", 'exec "$PGHERD_POD_ROOT"/scripts/name_data.sh "$@"', "name-data")
NOTHING = {"pgherd": None}
"""A no-op configuration patch, which makes a member read the DCS immediately."""
READY_WITHIN, STOPS_WITHIN = 60.0, 10.0
"""Timeouts in seconds. After them the step continues without the poolers."""
EVERY = 0.1
# Check the process before the status file, because it may exit in between.
READ = """
if [ "$(cat last_upgrade.operation 2>/dev/null)" != {operation} ]; then echo gone; exit; fi
if kill -0 "$(cat last_upgrade.pid)" 2>/dev/null; then state=runs; else state=gone; fi
if [ -s last_upgrade.status ]; then cat last_upgrade.status; else echo $state; fi
tail -n 1 last_upgrade.log
"""


async def run(kube: Kube, step: StartUpgrade | CopyBeside | GiveUp | ReadUpgrade | ForgetFormerData) -> None:
    """Run the step in the pod.

    Raises Conflict if the pod was replaced, Forbidden without permission to exec, and PgherdError with the program's
    output if it fails.
    """
    match step:
        case StartUpgrade():
            await _start(kube, step)
        case CopyBeside():
            operation = shlex.quote(copy_of(step.operation))
            script = IN_BACKGROUND.format(version=shlex.quote(step.version), operation=operation, arguments="--copy")
            await _run(kube, step, script)
        case ReadUpgrade():
            await _read(kube, step)
        case GiveUp():
            await _run(kube, step, 'exec python3 "$program" --give-up')
        case ForgetFormerData():
            await _run(kube, step, 'exec python3 "$program" --confirm')


async def _start(kube: Kube, step: StartUpgrade) -> None:
    """Begin, unless the pod works on an upgrade already."""
    arguments = [str(step.members), *(["--check"] if step.only_check else [])]
    if step.logical:
        arguments += ["--logical", "--wait"]
    elif not step.only_check:
        # Pods of earlier releases know the option, and do not wait.
        arguments += ["--wait", *([] if step.rollback else ["--no-way-back"])]
    if step.target_time:
        arguments += ["--past", shlex.quote(step.target_time), *(["--no-server"] if step.no_server else [])]
    script = START.format(
        version=shlex.quote(step.target),
        operation=shlex.quote(step.operation),
        arguments=" ".join(arguments),
        members=step.members,
        only_check="true" if step.only_check or step.target_time or step.logical else "false",
    )
    if BY_SCRIPT not in await _run(kube, step, script):
        return
    if step.target_time or step.logical:
        what = "restore in place" if step.target_time else "upgrade by logical replication"
        await _report(kube, step, step.operation, "failed", f"only pgherd's own image can {what}")
    elif step.only_check:
        message = (
            "the image's own script has no check-only mode; it checks when the upgrade starts, before any downtime"
        )
        await _report(kube, step, step.operation, "done", message)
    else:
        await _report(kube, step, step.operation, "run", "the image's own script checks and upgrades")


async def take_over(kube: Kube, patroni: Members, step: TakeOver, gate: AbstractAsyncContextManager[None]) -> None:
    """Prepare the cutover, then pause clients in ``gate`` until the other version runs. Raises as :func:`run`."""
    version, operation = shlex.quote(step.version), shlex.quote(step.operation)
    arguments = "--back --wait" if step.returns else "--go"
    await _run(kube, step, IN_BACKGROUND.format(version=version, operation=operation, arguments=arguments))
    if not await _becomes_true(READY_WITHIN, lambda: _waits_for_poolers(kube, step)):
        return
    await exchange(kube, patroni, step, gate)


async def exchange(
    kube: Kube, patroni: Members, step: TakeOver | ExchangeData, gate: AbstractAsyncContextManager[None]
) -> None:
    """Pause clients, then release the pod that is waiting for this. Raises as :func:`run`."""
    async with gate:
        await _run(kube, step, HELD)
        await becomes_silent(patroni, step.address, STOPS_WITHIN)


async def name_data(kube: Kube, patroni: Members, step: NameData, gate: AbstractAsyncContextManager[None]) -> None:
    """Publish which data to use, with clients paused. Members are woken because they poll only every 10 s."""
    async with gate:
        await (objects.patch_object(kube, step) if step.writers is None else _name_in_etcd(kube, step))
        for address in step.addresses:
            with contextlib.suppress(PatroniError, Unreachable):
                await patroni.at(address).patch_config(NOTHING)
        if step.addresses:
            await becomes_silent(patroni, step.addresses[0], STOPS_WITHIN)


async def _name_in_etcd(kube: Kube, step: NameData) -> None:
    """Try each pod in turn, and raise the last error."""
    command = Command([*NAME_DATA, step.patch["metadata"]["annotations"]["initialize"]], CONTAINER, timeout=TIMEOUT)
    failure = PgherdError(f"{step.describe()}: no member runs that could write to etcd")
    for member in step.writers or ():
        try:
            done = await execute(kube, PODS.at(step.namespace, member), command)
        except Fenced:
            raise
        except PgherdError as error:
            failure = error
            continue
        if not done.exit_code:
            return
        failure = PgherdError(f"{step.describe()}: {done.stderr.decode('utf-8', 'replace').strip()[-300:]}")
    raise failure


async def recreate(kube: Kube, patroni: Members, step: RecreatePod, gate: AbstractAsyncContextManager[None]) -> None:
    """Delete the pod of a primary that no replica can replace. Clients wait until it is back."""
    pod = await kube.find(PODS.at(step.namespace, step.name))
    async with gate:
        await objects.delete(kube, step)
        if pod is not None and pod.status.pod_ip:
            await becomes_silent(patroni, pod.status.pod_ip, STOPS_WITHIN)


async def becomes_silent(patroni: Members, address: str, seconds: float) -> None:
    """Wait until Patroni has exited, which it does before its server.

    Until then the old server accepts writes, and the poolers would resume too early.
    """
    await _becomes_true(seconds, lambda: _has_stopped(patroni, address))


async def _becomes_true(seconds: float, question: Callable[[], Awaitable[bool]]) -> bool:
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            while True:
                if await question():
                    return True
                await asyncio.sleep(EVERY)
    return False


async def _waits_for_poolers(kube: Kube, step: TakeOver) -> bool:
    pod = await kube.get(PODS.at(step.namespace, step.member))
    report = read_report(pod.metadata.annotations)
    return report is not None and report.operation == step.operation and report.phase == "stop"


async def _has_stopped(patroni: Members, address: str) -> bool:
    try:
        await patroni.at(address).status()
    except (PatroniError, Unreachable):
        return True
    return False


async def _read(kube: Kube, step: ReadUpgrade) -> None:
    """Copy the progress of Spilo's script to the pod's annotation."""
    answer = await _run(kube, step, READ.format(operation=shlex.quote(step.operation)))
    state, _, line = answer.partition("\n")
    match state.strip():
        case "runs":
            await _report(kube, step, step.operation, "run", line.strip() or "the image's own script checks")
        case "0":
            await _report(kube, step, step.operation, "done", "the image's own script has finished")
        case "gone":
            message = "the container stopped while the script ran; see the pod's log for the running version"
            await _report(kube, step, step.operation, "failed", message)
        case _:
            await _report(kube, step, step.operation, "failed", line.strip() or f"the script exited with {state}")


async def _report(kube: Kube, step: StartUpgrade | ReadUpgrade, operation: str, phase: str, message: str) -> None:
    report = json.dumps({"operation": operation, "phase": phase, "message": message})
    labels = {CRITICAL: "true" if phase == "run" else None}
    body = {"metadata": {"annotations": {SCRIPT: report}, "labels": labels}}
    await kube.patch(PODS.at(step.namespace, step.member), body)


async def _run(kube: Kube, step: PodProgram, script: str) -> str:
    """Run a script as ``postgres`` in that user's directory and return its output."""
    ref = PODS.at(step.namespace, step.member)
    pod = await kube.get(ref)
    if pod.metadata.uid != step.uid:
        raise Conflict(f"{ref} was replaced; the next pass retries", code=409)
    command = ["sh", "-c", AS_POSTGRES.format(script=shlex.quote(script))]
    done = await execute(kube, ref, Command(command, CONTAINER, timeout=TIMEOUT))
    if done.exit_code:
        raise PgherdError(f"{step.describe()}: {done.stderr.decode('utf-8', 'replace').strip()[-300:]}")
    return done.stdout.decode("utf-8", "replace")
