"""``pgherd restore --from-dump``: restores a logical backup into a new cluster.

A Job restores the dump. It is derived from the backup CronJob, which has the image, location and credentials. So this
command needs none of them, and the restore continues if the command is interrupted.

A successful Job is not enough: an image that cannot restore would take another dump and succeed. So the log must name
the restored dump.
"""

from __future__ import annotations

import asyncio
import json
import re
import secrets
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

from pgherd.api.manifest.names import name_of_copy
from pgherd.api.quantity import parse
from pgherd.cli import output
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.output import Format
from pgherd.cli.polling import is_ready, on_interrupt, report_until, time_limit
from pgherd.client.manifests.apply import as_new, send
from pgherd.client.recovery.archive import archive_location
from pgherd.client.recovery.copies import what_is_off
from pgherd.client.recovery.inherited import inherit
from pgherd.client.recovery.restore import beside
from pgherd.client.recovery.spilo_copy import for_its_image
from pgherd.client.results.copies import ClusterCopy
from pgherd.client.session import Session
from pgherd.client.views.overview import find
from pgherd.desired.labels import LOGICAL_BACKUP
from pgherd.errors import Forbidden, Invalid, NotFound, Overloaded, PgherdError, Unreachable
from pgherd.facts.volumes.member_volumes import MemberVolumes
from pgherd.kube.client import LogOptions
from pgherd.kube.reader import Selection
from pgherd.kube.resources import CLAIMS, CRON_JOBS, JOBS, PODS, POSTGRESQLS, STATEFUL_SETS

PAUSE = 1.0
LINES, LAST_LINES = 100, 10
"""Number of log lines read per poll, and number quoted in an error."""
RESTORED = re.compile(r" pgherd_instance\.dump_restore: (\d+) is restored(?:: (.*))?")
EMPTY_VIEW = re.compile(r" pgherd_instance\.dump_restore: (materialized view .*)")
PROGRESS = re.compile(r" progress: (.*)")
NOT_RESTORED = (
    "a dump has no replication origins, no positions of subscriptions, and no database that allows no connections. "
    "Materialized views are refreshed, and stay empty if they read foreign tables or dblink"
)


@dataclass(frozen=True)
class DumpRestore:
    """Options of ``restore --from-dump``. ``dump`` is ``latest`` or a Unix time. ``name`` defaults to NAME-dump."""

    dump: str
    name: str = ""
    yes: bool = False
    dry_run: bool = False
    form: Format = Format.TABLE
    timeout: float | None = None


async def restore(invocation: Invocation, name: str, options: DumpRestore) -> None:
    """Create the cluster and restore the dump. Raises PgherdError with the Job's log on failure."""
    async with invocation.session() as session:
        source = await find(session, name)
        jobs = await session.kube.list(CRON_JOBS.whole(), Selection(session.namespace))
        job = backup_job(jobs, name)
        new = options.name or name_of_copy(name, "-dump")
        manifest = beside(source, new, await archive_location(session, name))
        manifest = await inherit(session, manifest, source)
        # The cluster is no clone, so it would run the restored jobs.
        manifest["spec"]["enableScheduledJobs"] = False
        manifest = await for_its_image(session, manifest, name)
        manifest["spec"]["volume"] = await _grown_volume(session, source)
        if options.dry_run:
            output.manifest(manifest)
            output.result(ClusterCopy(session.namespace, new, name, dry_run=True, manifest=manifest), options.form)
            return
        if new == name or await session.kube.find(POSTGRESQLS.at(session.namespace, new)) is not None:
            raise PgherdError(f"postgresql {session.namespace}/{new} exists. To fix: choose another name with --as")
        output.note(what_is_off(manifest))
        output.note(NOT_RESTORED)
        confirm(f"Create {session.namespace}/{new} with the {options.dump} logical backup of {name}?", yes=options.yes)
        await send(session.kube, as_new(manifest))
        output.say(f"postgresql {session.namespace}/{new} is being created")
        with output.results(options.form) as results:
            results.record(new, ClusterCopy(session.namespace, new, name))
            async with time_limit(options.timeout):
                await _fill(session, new, job, options.dump)
            results.record(new, ClusterCopy(session.namespace, new, name, is_ready=True))
    output.say(f"the dump is restored; to connect: pgherd psql {new}")


async def _fill(session: Session, new: str, job: Mapping[str, Any], dump: str) -> None:
    """Wait for the new cluster, and restore the dump with a copy of the backup's ``job``."""
    with on_interrupt(f"{new} stays empty: the dump was not restored. To fix: pgherd delete {new}", BaseException):
        await report_until(session, new, partial(is_ready, session, new))
        statefulset = await session.kube.get(STATEFUL_SETS.whole().at(session.namespace, new))
        restoring = restoring_job(job, new, _password(statefulset), dump)
        await session.kube.create(JOBS, restoring)
    title = f"Job {restoring['metadata']['name']}"
    output.say(f"{title} restores the dump")
    with on_interrupt(f"{title} continues without this command"):
        await _follow(session, restoring, new)


async def _grown_volume(session: Session, source: Mapping[str, Any]) -> dict[str, Any]:
    """Return ``spec.volume`` with the size that the source has grown to. A dump does not say how much it needs."""
    volume = dict(source["spec"]["volume"])
    if not volume.get("maxSize"):
        return volume
    name = MemberVolumes.claim_name(f"{source['metadata']['name']}-0")
    try:
        claim = await session.kube.find(CLAIMS.at(session.namespace, name))
    except Forbidden as refusal:
        session.unread.add("the size that the source has grown to", refusal)
        return volume
    if claim is not None and claim.spec.storage:
        grown = min(claim.spec.storage, volume["maxSize"], key=parse)
        volume["size"] = max(volume["size"], grown, key=parse)
    return volume


def restoring_job(cron_job: Mapping[str, Any], target: str, password: Mapping[str, Any], dump: str) -> dict[str, Any]:
    """Build a restore Job from the template of the logical backup CronJob."""
    template = json.loads(json.dumps(cron_job["spec"]["jobTemplate"]))
    container = _dumping_container(cron_job["metadata"]["name"], template)
    ours = {"LOGICAL_BACKUP_RESTORE": dump, "LOGICAL_BACKUP_RESTORE_INTO": target}
    kept = [entry for entry in container["env"] if entry["name"] not in {*ours, "PGPASSWORD"}]
    told = [{"name": name, "value": value} for name, value in ours.items()]
    container["env"] = [*kept, *told, {"name": "PGPASSWORD", "valueFrom": dict(password)}]
    metadata = {
        "name": f"restore-{target}"[:50].rstrip("-") + f"-{secrets.token_hex(3)}",
        "namespace": cron_job["metadata"]["namespace"],
        "labels": (template.get("metadata") or {}).get("labels") or {},
    }
    spec = {**template["spec"], "backoffLimit": 0}
    return {"apiVersion": JOBS.api_version, "kind": JOBS.kind, "metadata": metadata, "spec": spec}


def backup_job(cron_jobs: Sequence[dict[str, Any]], cluster: str) -> dict[str, Any]:
    """Find the cluster's logical backup CronJob. Raises PgherdError if there is none.

    ``SCOPE`` alone is not enough: other CronJobs, such as backup verification, set it too.
    """
    for cron_job in cron_jobs:
        if (cron_job["metadata"].get("labels") or {}).get("application") != LOGICAL_BACKUP:
            continue
        for container in cron_job["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"]:
            if {"name": "SCOPE", "value": cluster} in (container.get("env") or ()):
                return cron_job
    raise PgherdError(f"{cluster} has no logical backups. To fix: set spec.enableLogicalBackup to true")


def _dumping_container(name: str, job: Mapping[str, Any]) -> dict[str, Any]:
    """Find the backup container. An admission policy may have added others."""
    containers: list[dict[str, Any]] = job["spec"]["template"]["spec"]["containers"]
    for container in containers:
        if any(entry["name"] == "SCOPE" for entry in container.get("env") or ()):
            return container
    raise PgherdError(
        f"{name} has no container with the variable SCOPE. To fix: restart the operator, which repairs it"
    )


def _password(statefulset: Mapping[str, Any]) -> Mapping[str, Any]:
    """The Secret reference for the new cluster's superuser password."""
    for container in statefulset["spec"]["template"]["spec"]["containers"]:
        for entry in container.get("env") or ():
            if entry["name"] == "PGPASSWORD_SUPERUSER":
                source: Mapping[str, Any] = entry["valueFrom"]
                return source
    raise PgherdError("the pods of the new cluster do not refer to a superuser Secret")


async def _follow(session: Session, job: dict[str, Any], target: str) -> None:
    """Print the progress until the Job has ended. Raises PgherdError unless it has restored a dump."""
    name, container, told = job["metadata"]["name"], _dumping_container(job["metadata"]["name"], job), ""
    outcome, lines = "", list[str]()
    while True:
        with suppress(Unreachable, Overloaded):
            now = _outcome(await session.kube.get(JOBS.at(session.namespace, name)))
            # Read the log after the status, so that it is complete if the Job has finished.
            lines, outcome = await _log(session, name, container["name"]), now
            progress = [hit[1] for line in lines if (hit := PROGRESS.search(line))][-1:]
            if progress and progress != [told]:
                (told,) = progress
                output.note(f"  {told}")
        if outcome == "Failed":
            fix = f"To fix: pgherd delete {target}, remove the cause, and restore again. The end of the log:\n"
            message = "\n".join(lines[-LAST_LINES:])
            raise PgherdError(f"Job {name} failed. {target} has only a part of the dump, or nothing. {fix}{message}")
        if outcome:
            if not any(RESTORED.search(line) for line in lines):
                image = container.get("image", "")
                fix = f"set logical_backup_docker_image to pgherd/postgres, pgherd delete {target}, and restore again"
                raise PgherdError(f"Job {name} ended without restoring a dump. Its image is {image}. To fix: {fix}")
            for hit in filter(None, map(EMPTY_VIEW.search, lines)):
                output.note(f"{hit[1]}. To fix: turn them on, and run REFRESH MATERIALIZED VIEW")
            return
        await asyncio.sleep(PAUSE)


def _outcome(job: dict[str, Any]) -> str:
    """``Complete`` or ``Failed``; empty while the Job runs."""
    conditions = (job.get("status") or {}).get("conditions") or ()
    ended = [entry["type"] for entry in conditions if entry["status"] == "True"]
    return next((kind for kind in ("Failed", "Complete") if kind in ended), "")


async def _log(session: Session, job: str, container: str) -> list[str]:
    """The last lines of the Job's pods; none before a container has started."""
    lines: list[str] = []
    for pod in await session.kube.list(PODS, Selection(session.namespace, f"job-name={job}")):
        options = LogOptions(container=container, tail=LINES)
        with suppress(Invalid, NotFound):
            lines += [line async for line in session.kube.logs(PODS.at(session.namespace, pod.metadata.name), options)]
    return lines
