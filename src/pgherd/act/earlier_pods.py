"""Translates requests for pods that lack the job protocol: those of earlier releases, and Spilo's.

Upgrades use the Zalando operator's interface (spec lifecycle 6.4). The program runs in the background, and logs to
``last_upgrade.log``. pgherd's images publish their progress themselves (:mod:`pgjobs.earlier_reports`). Spilo's script
only writes that log, so the operator publishes for it.
"""

from __future__ import annotations

import json
import shlex
from typing import Any

import pgjobs
from pgherd.errors import JobError
from pgherd.facts.volumes.volume_layout import VolumeLayout
from pgherd.kube.client import Kube
from pgherd.kube.execute import Command, execute
from pgherd.kube.jobs import CONTAINER
from pgherd.kube.resources import Ref
from pgjobs import Goal, Phase, Report, Request, earlier_reports
from pgjobs.cutover import CutoverArguments, RestoreArguments, UpgradeArguments
from pgjobs.earlier_queries import error_in
from pgjobs.keys import CRITICAL_OPERATION, UPGRADE_SCRIPT_REPORT, WALG_BACKUP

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
if {{unsupported}} || [ "$(cat last_upgrade.operation 2>/dev/null)" = "$PGHERD_OPERATION" ]; then exit; fi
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
# Check the process before the status file, because it may exit in between.
READ = """
if [ "$(cat last_upgrade.operation 2>/dev/null)" != {operation} ]; then echo gone; exit; fi
if kill -0 "$(cat last_upgrade.pid)" 2>/dev/null; then state=runs; else state=gone; fi
if [ -s last_upgrade.status ]; then cat last_upgrade.status; else echo $state; fi
tail -n 1 last_upgrade.log
"""
# Spilo's own script would hide a failure, and delete older backups even then (spec instance 1.13).
BACK_UP = """
fail() { echo "$1" >&2; exit 1; }
if [ "$(cat last_backup.request 2>/dev/null)" != "$request" ]; then
  variables=$PGHERD_POD_ROOT/run/etc/wal-e.d/env
  [ -d "$variables" ] || fail "it has no archive. To fix: set wal_s3_bucket"
  if command -v request-backup >/dev/null; then fail "it reports no archive yet. To fix: try again later"; fi
  export PGHOST="$(readlink -f "$PGHERD_POD_ROOT"/run/postgresql)" PGUSER="${PGUSER_SUPERUSER:-postgres}"
  rm -f last_backup.status
  : >last_backup.pid || exit
  setsid sh -c 'echo $$ >last_backup.pid; "$@"; echo $? >last_backup.status' backup \\
    envdir "$variables" nice -n 5 wal-g backup-push --full "$data" >last_backup.log 2>&1 </dev/null &
  until [ -s last_backup.pid ]; do sleep 0.1; done
  echo "$request" >last_backup.request
fi
if kill -0 "$(cat last_backup.pid)" 2>/dev/null && [ ! -s last_backup.status ]; then exit; fi
[ "$(cat last_backup.status 2>/dev/null)" = 0 ] || fail "WAL-G has failed: $(tail -n 1 last_backup.log)"
echo complete
"""
SIGNALS = {
    Goal.PAUSE: 'exec python3 "$program" --go',
    Goal.SWITCH: f'touch "{VolumeLayout.ROOT_IN_SHELL}/upgrade/held"',
    Goal.CANCEL: 'exec python3 "$program" --give-up',
}
"""Scripts that change the goal of a running job."""
TRANSFER_MODES = {kind: mode for mode, kind in earlier_reports.TRANSFER_MODES.items()}


async def submit(kube: Kube, pod: Ref[Any], request: Request, timeout: float) -> Any:
    """Return the result of a query, and True for a job. Raises JobError with the program's output."""
    if request.kind in TRANSFER_MODES:
        return await _transfer(kube, pod, request, timeout)
    if request.kind == pgjobs.DELETE_PREVIOUS_DATA:
        await _as_postgres(kube, pod, 'exec python3 "$program" --confirm', timeout)
    elif pgjobs.group_of(request.kind) != pgjobs.UPGRADE:
        raise JobError(
            f"the image does not know the request {request.kind}. To fix: use pgherd's image of this release"
        )
    elif not request.arguments:
        await _as_postgres(kube, pod, SIGNALS[request.goal], timeout)
    elif request.kind in (pgjobs.COPY, pgjobs.ROLLBACK):
        flags = "--copy" if request.kind == pgjobs.COPY else "--back --wait"
        await _as_postgres(kube, pod, IN_BACKGROUND.format(**_variables(request), arguments=flags), timeout)
    else:
        await _start(kube, pod, request, timeout)
    return True


def _variables(request: Request) -> dict[str, str]:
    name = earlier_reports.name_of(request.id, request.goal)
    return {"version": shlex.quote(request.arguments_as(CutoverArguments).version), "operation": shlex.quote(name)}


async def _start(kube: Kube, pod: Ref[Any], request: Request, timeout: float) -> None:
    """Begin an upgrade or a restore, unless the pod works on one already."""
    only_check = request.goal is Goal.CHECK
    members = request.arguments_as(CutoverArguments).members
    options, lacking = _restore_options(request) if request.kind == pgjobs.RESTORE else _upgrade_options(request)
    # The first release knows --wait for every kind, and waits only in a logical upgrade.
    words = [str(members), "--check" if only_check else "--wait", *options]
    unsupported = "true" if only_check or lacking else "false"
    script = START.format(**_variables(request), arguments=shlex.join(words), members=members, unsupported=unsupported)
    if BY_SCRIPT not in await _as_postgres(kube, pod, script, timeout):
        return
    phase, message = Phase.RUN, "the image's own script checks and upgrades"
    if lacking:
        phase, message = Phase.FAILED, f"only pgherd's own image can {lacking}"
    elif only_check:
        phase = Phase.DONE
        message = (
            "the image's own script has no check-only mode; it checks when the upgrade starts, before any downtime"
        )
    await _publish(
        kube, pod, Report(id=earlier_reports.name_of(request.id, request.goal), phase=phase, message=message)
    )


def _restore_options(request: Request) -> tuple[list[str], str]:
    """Return the options of pgherd's program, and the ability that Spilo's script lacks for them."""
    restore = request.arguments_as(RestoreArguments)
    options = ["--no-server"] if restore.no_server else []
    return [*options, "--past", restore.time], "restore in place"


def _upgrade_options(request: Request) -> tuple[list[str], str]:
    """Return the options of pgherd's program, and the ability that Spilo's script lacks for them, if any."""
    upgrade = request.arguments_as(UpgradeArguments)
    options = [] if upgrade.rollback or request.goal is Goal.CHECK else ["--no-way-back"]
    if upgrade.logical:
        return ["--logical", *options], "upgrade by logical replication"
    return options, ""


async def publish_script_progress(kube: Kube, pod: Ref[Any], job: str, timeout: float) -> None:
    """Copy the progress of Spilo's script to the pod's annotation."""
    name = earlier_reports.name_of(job, None)
    answer = await _as_postgres(kube, pod, READ.format(operation=shlex.quote(name)), timeout)
    state, _, line = (part.strip() for part in answer.partition("\n"))
    phase, message = {
        "runs": (Phase.RUN, line or "the image's own script checks"),
        "0": (Phase.DONE, "the image's own script has finished"),
        "gone": (Phase.FAILED, "the container stopped while the script ran; see the pod's log for the running version"),
    }.get(state, (Phase.FAILED, line or f"the script exited with {state}"))
    await _publish(kube, pod, Report(id=name, phase=phase, message=message))


async def back_up_with_walg(kube: Kube, pod: Ref[Any], request: str, timeout: float) -> None:
    """Start one backup for this request, and annotate the pod once it is complete. Raises JobError if it has failed."""
    arguments = f'request={shlex.quote(request)} data="{VolumeLayout.DATA_IN_SHELL}"'
    if "complete" in await _as_postgres(kube, pod, arguments + BACK_UP, timeout):
        await kube.patch(pod, {"metadata": {"annotations": {WALG_BACKUP: request}}})


async def _publish(kube: Kube, pod: Ref[Any], report: Report) -> None:
    annotations = {UPGRADE_SCRIPT_REPORT: json.dumps(earlier_reports.encode(pgjobs.UPGRADE, report))}
    labels = {CRITICAL_OPERATION: "true" if report.phase is Phase.RUN else None}
    await kube.patch(pod, {"metadata": {"annotations": annotations, "labels": labels}})


async def _transfer(kube: Kube, pod: Ref[Any], request: Request, timeout: float) -> Any:
    if refusal := request.arguments.get("refusal"):
        raise JobError(refusal)
    for key, ability in earlier_reports.IGNORED_IN_TRANSFERS.items():
        if request.arguments.get(key):
            fix = "update the cluster to pgherd's image of this release, or remove the exclusion"
            raise JobError(f"the image of {pod} cannot {ability}. To fix: {fix}")
    argv = ["sh", "-c", f'exec "$PGHERD_POD_ROOT"/scripts/transfer.sh {TRANSFER_MODES[request.kind]}']
    stdin = json.dumps(request.arguments).encode()
    lacking = "the image cannot import or export. To fix: use pgherd's image of this release"
    return json.loads(await _run(kube, pod, Command(argv, CONTAINER, stdin, timeout), lacking) or "true")


async def _as_postgres(kube: Kube, pod: Ref[Any], script: str, timeout: float) -> str:
    """Run a script as ``postgres`` in that user's directory and return its output."""
    argv = ["sh", "-c", AS_POSTGRES.format(script=shlex.quote(script))]
    return await _run(kube, pod, Command(argv, CONTAINER, timeout=timeout))


async def _run(kube: Kube, pod: Ref[Any], command: Command, lacking: str = "") -> str:
    """Return the output. ``lacking`` is the error for an image without the program."""
    done = await execute(kube, pod, command)
    if lacking and done.exit_code in (126, 127):
        raise JobError(lacking)
    if done.exit_code:
        last = done.stderr.decode("utf-8", "replace").strip().rpartition("\n")[2]
        raise JobError(error_in(last) or last or f"the command exited with status {done.exit_code}")
    return done.stdout.decode("utf-8", "replace")
