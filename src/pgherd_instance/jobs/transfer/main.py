"""The job ``transfer`` and its queries. :mod:`pgjobs.transfer` has their arguments and results."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable

import msgspec
import psycopg
from psycopg.conninfo import make_conninfo

import pgjobs
from pgherd_instance.jobs import runner
from pgherd_instance.jobs.bootstrap import post_init
from pgherd_instance.jobs.runner import Job, JobType
from pgherd_instance.jobs.transfer.check import preflight
from pgherd_instance.jobs.transfer.differences import store
from pgherd_instance.jobs.transfer.ending import cleanup
from pgherd_instance.jobs.transfer.progress import query as progress
from pgherd_instance.jobs.transfer.report import Report
from pgherd_instance.jobs.transfer.rows import compare, replication
from pgherd_instance.jobs.transfer.servers import tables
from pgherd_instance.jobs.transfer.servers.sides import Server, Transfer, first_line
from pgherd_instance.jobs.transfer.worker.loop import Worker
from pgherd_instance.postgres import connection
from pgherd_instance.system import whole_files
from pgherd_instance.system.errors import InstanceError
from pgjobs import Phase
from pgjobs.transfer import ComparedTable, CompareResult, TransferRequest
from pgjobs.transfer_progress import ProgressRequest

MAX_MESSAGE = 1500


def _query(ask: Callable[[Job], object]) -> Callable[[pgjobs.Request], object]:
    def answer(request: pgjobs.Request) -> object:
        try:
            job = Job(msgspec.structs.replace(request, kind=pgjobs.TRANSFER))
            return msgspec.to_builtins(ask(job))
        except psycopg.Error as error:
            raise InstanceError(first_line(error)) from None

    return answer


@_query
def check_servers(job: Job) -> object:
    return preflight.run(_transfer(job, "check"))


@_query
def compare_tables(job: Job) -> object:
    return CompareResult(compared(_transfer(job, "compare")))


@_query
def read_progress(job: Job) -> object:
    """Read the progress with the worker's URL, so that the caller needs no right to read its Secret."""
    request = job.request.arguments_as(ProgressRequest)
    url = _url_of_worker(job)
    if not url:
        raise InstanceError("the worker is not running in this pod yet")
    return progress.read(_transfer(job, "progress", url), request.selection, is_switched=request.is_switched)


@_query
def abandon(job: Job) -> object:
    """Stop the worker and free the other server, before the cluster is deleted."""
    # The Secret may have been deleted together with the cluster.
    url = _url_of_worker(job)
    runner.kill(job)
    cleanup.abandon(_transfer(job, default_url=url))
    return {}


def compared(transfer: Transfer) -> list[ComparedTable]:
    """Compare every replicated table."""
    results: list[ComparedTable] = []
    for forward in transfer.links():
        with contextlib.closing(forward):
            link = forward.back if forward.target.state.decision.get() else forward
            subscribed = replication.subscribed(link) if link.target.has_state() else {}
            if not replication.subscription(link.target) or not all(subscribed.values()):
                raise InstanceError(f"{link.target} is not following {link.source.server}, so it cannot be compared")
            for table in tables.replicated(link.source):
                is_copied = table.name in subscribed
                result = compare.run(link, table, max_rate=transfer.request.max_rate) if is_copied else None
                if result is None:
                    results.append(ComparedTable(link.source.name, table.name))
                else:
                    difference = result.difference + result.keys  # only the user's terminal shows it
                    results.append(ComparedTable(link.source.name, table.name, result.rows, difference))
    return results


def _url_of_worker(job: Job) -> str:
    """Return the URL with which a worker runs in this pod; empty if none does."""
    try:
        return (job.directory / "url").read_text()
    except FileNotFoundError:
        return ""


def _transfer(job: Job, query: str = "", default_url: str = "") -> Transfer:
    """Return the job's transfer. A ``query`` names its own sessions. Raises InstanceError if the URL is invalid."""
    request = job.request.arguments_as(TransferRequest)
    request = msgspec.structs.replace(request, url=request.url or default_url)
    programs = connection.programs()
    application = f"{request.name}_{query}" if query else ""
    _, over_network = connection.replication()
    address = {key: over_network[key] for key in ("host", "port")}
    local = Server(
        connection.local(), request.name, programs, is_local=True, application=application, for_clients=address
    )
    return Transfer(request, local, Server.of_url(request, programs, application), job.directory)


def _work(job: Job) -> None:
    transfer = _transfer(job)
    directory = job.directory

    def say(report: Report) -> None:
        result = msgspec.structs.replace(
            store.reported(transfer),
            moved=report.moved,
            stopped_for=report.stopped_for,
            no_way_back=report.no_way_back,
            stray_writes=report.stray_writes[: store.REPORTED],
        )
        job.say(report.phase, report.message[:MAX_MESSAGE], result)

    def prepare() -> None:
        post_init.run(os.environ.get("HUMAN_ROLE") or "zalandos", make_conninfo("", **connection.local()))

    def goes_on(report: Report) -> bool:
        # The operator starts the next worker with the Secret's current password.
        return "authentication failed" not in report.message and _is_primary(transfer.local)

    try:
        replication.store_password(transfer)
        whole_files.write(directory / "url", transfer.request.url, 0o600)
        Worker(transfer, say, prepare).run(goes_on)
    finally:
        for name in ("pgpass", "url"):
            (directory / name).unlink(missing_ok=True)


def _is_primary(local: Server) -> bool:
    """True if this pod runs the primary.

    False also while the server is down. The operator starts a worker wherever the next primary is.
    """
    try:
        return local.rows("SELECT pg_is_in_recovery()") == [(False,)]
    except psycopg.Error:
        return False


JOB = JobType(_work, (Phase.START, "checking both servers"), Phase.INTERRUPTED, validate=_transfer, is_replaceable=True)
