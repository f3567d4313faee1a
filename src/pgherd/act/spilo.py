"""Upgrades and backups in Spilo's pods, which lack the job protocol.

Upgrades use the Zalando operator's interface (spec lifecycle 6.4). Spilo's script runs in the background, and only
writes ``last_upgrade.log``. So the operator publishes its progress for it.
"""

from __future__ import annotations

import shlex
from typing import Any

import msgspec

import pgjobs
from pgherd.errors import JobError
from pgherd.facts.reports.jobs import script_id
from pgherd.facts.volumes.volume_layout import VolumeLayout
from pgherd.kube.client import Kube
from pgherd.kube.execute import Command, execute
from pgherd.kube.jobs import CONTAINER
from pgherd.kube.resources import Ref
from pgjobs import Goal, Phase, Report, Request
from pgjobs.cutover import UpgradeArguments
from pgjobs.keys import CRITICAL_OPERATION, UPGRADE_SCRIPT_REPORT, WALG_BACKUP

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
START = """
export PGVERSION={version} PGHERD_OPERATION={operation}
if grep -q pgherd_instance "$program"; then echo "the image is too old. {fix}" >&2; exit 1; fi
if {unsupported} || [ "$(cat last_upgrade.operation 2>/dev/null)" = "$PGHERD_OPERATION" ]; then exit; fi
: >last_upgrade.log || exit 1
export SPILO_CONFIGURATION="$(printf %s "$SPILO_CONFIGURATION" |
  sed 's|/usr/lib/postgresql/[0-9]*/bin|/usr/lib/postgresql/{version}/bin|')"
rm -f last_upgrade.status last_upgrade.pid
echo "$PGHERD_OPERATION" >last_upgrade.operation
setsid sh -c 'echo $$ >last_upgrade.pid; python3 "$program" {members}; echo $? >last_upgrade.status' \\
  >last_upgrade.log 2>&1 </dev/null &
until [ -s last_upgrade.pid ]; do sleep 0.1; done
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
NEEDS_OWN_IMAGE = "To fix: use pgherd's image of this release"
TRANSFERS = (pgjobs.TRANSFER, pgjobs.CHECK_TRANSFER, pgjobs.COMPARE_TRANSFER, pgjobs.ABANDON_TRANSFER)


async def submit(kube: Kube, pod: Ref[Any], request: Request, timeout: float) -> None:
    """Begin an upgrade, unless the pod works on it already. Raises JobError for a request that has no report."""
    if request.kind in TRANSFERS:
        raise JobError(f"the image cannot import or export. {NEEDS_OWN_IMAGE}")
    if request.kind not in (pgjobs.UPGRADE, pgjobs.RESTORE) or not request.arguments:
        raise JobError(f"the image does not know the request {request.kind}. {NEEDS_OWN_IMAGE}")
    upgrade, only_check = request.arguments_as(UpgradeArguments), request.goal is Goal.CHECK
    name = script_id(request.id, check=only_check)
    phase, message = Phase.RUN, "the image's own script checks and upgrades"
    if request.kind == pgjobs.RESTORE:
        phase, message = Phase.FAILED, "only pgherd's own image can restore in place"
    elif upgrade.logical:
        phase, message = Phase.FAILED, "only pgherd's own image can upgrade by logical replication"
    elif only_check:
        phase = Phase.DONE
        message = (
            "the image's own script has no check-only mode; it checks when the upgrade starts, before any downtime"
        )
    script = START.format(
        version=shlex.quote(upgrade.version),
        operation=shlex.quote(name),
        members=upgrade.members,
        unsupported="false" if phase is Phase.RUN else "true",
        fix=NEEDS_OWN_IMAGE,
    )
    await _as_postgres(kube, pod, script, timeout)
    await _publish(kube, pod, Report(id=name, phase=phase, message=message))


async def publish_script_progress(kube: Kube, pod: Ref[Any], job: str, timeout: float) -> None:
    """Copy the progress of Spilo's script to the pod's annotation."""
    name = script_id(job)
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
    annotations = {UPGRADE_SCRIPT_REPORT: msgspec.json.encode(report).decode()}
    labels = {CRITICAL_OPERATION: "true" if report.phase is Phase.RUN else None}
    await kube.patch(pod, {"metadata": {"annotations": annotations, "labels": labels}})


async def _as_postgres(kube: Kube, pod: Ref[Any], script: str, timeout: float) -> str:
    """Run a script as ``postgres`` in that user's directory and return its output."""
    argv = ["sh", "-c", AS_POSTGRES.format(script=shlex.quote(script))]
    done = await execute(kube, pod, Command(argv, CONTAINER, timeout=timeout))
    if done.exit_code:
        last = done.stderr.decode("utf-8", "replace").strip().rpartition("\n")[2]
        raise JobError(last or f"the command exited with status {done.exit_code}")
    return done.stdout.decode("utf-8", "replace")
