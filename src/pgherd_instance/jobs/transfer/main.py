"""``transfer check|compare|start|abandon``, with a :class:`Request` as JSON on standard input.

``check`` and ``compare`` print their result as JSON. ``start`` leaves a worker running in the background, which reports
in an annotation of the pod. It does nothing if a worker has the same request, and replaces a worker with another one.
``abandon`` stops the worker and frees the other server before the cluster is deleted.
"""

from __future__ import annotations

import contextlib
import dataclasses
import hashlib
import json
import logging
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path

import psycopg
from psycopg.conninfo import make_conninfo

from pgherd_instance.dcs.client import Dcs
from pgherd_instance.jobs.bootstrap import post_init
from pgherd_instance.jobs.transfer import check, cleanup, compare, replication, switch, tables
from pgherd_instance.jobs.transfer.follow import Report
from pgherd_instance.jobs.transfer.request import Request
from pgherd_instance.jobs.transfer.sides import Server, Transfer, first_line
from pgherd_instance.jobs.transfer.worker import Worker
from pgherd_instance.postgres import connection
from pgherd_instance.system import lock
from pgherd_instance.system.errors import InstanceError

logger = logging.getLogger(__name__)

REPORT = "pgherd.io/transfer"
AT_MOST_EVERY, AT_LEAST_EVERY = 3.0, 15.0
"""Seconds between two reports. The operator starts the worker again if they stop."""
LONGEST_MESSAGE = 1500


def main(arguments: Sequence[str]) -> int:
    """Run one of the modes. Return the exit status."""
    text = sys.stdin.read()
    request, mode = Request.parse(text), arguments[0] if arguments else ""
    _become_owner()
    directory = connection.patroni_file().with_name("transfer")
    if mode == "start":
        _start(text, directory)
    elif mode == "work":
        _work(request, directory)
    elif mode in ("check", "compare", "abandon"):
        try:
            sys.stdout.write(json.dumps(_once(mode, request, directory)))
        except psycopg.Error as error:
            raise InstanceError(first_line(error)) from None
    else:
        raise InstanceError("usage: transfer check|compare|start|abandon")
    return 0


def _once(mode: str, request: Request, directory: Path) -> dict[str, object]:
    if mode == "abandon":
        # The Secret may have been deleted together with the cluster.
        if not request.url and (directory / "url").is_file():
            request = dataclasses.replace(request, url=(directory / "url").read_text())
        _stop(directory)
        cleanup.abandon(_transfer(request, directory))
        return {}
    transfer = _transfer(request, directory, f"{request.name}_{mode}")
    return dataclasses.asdict(check.run(transfer)) if mode == "check" else {"tables": compared(transfer)}


def compared(transfer: Transfer) -> list[dict[str, object]]:
    """Compare every replicated table. ``rows`` is None if the table was too busy."""
    results: list[dict[str, object]] = []
    for forward in transfer.links():
        with contextlib.closing(forward):
            link = forward.back if switch.stage_of([forward]) else forward
            subscribed = replication.subscribed(link) if link.target.has_state() else {}
            if not replication.subscription(link.target) or not all(subscribed.values()):
                raise InstanceError(f"{link.target} is not following {link.source.server}, so it cannot be compared")
            for table in tables.replicated(link.source):
                is_copied = table.name in subscribed
                result = compare.run(link, table, max_rate=transfer.request.max_rate) if is_copied else None
                found = dataclasses.asdict(result) if result else {"rows": None, "difference": ""}
                results.append({"database": link.source.name, "table": table.name, **found})
    return results


def _become_owner() -> None:
    """Leave root, as which ``kubectl exec`` may run. PostgreSQL must be able to read the password file."""
    owner = connection.patroni_file().stat()
    if os.geteuid() == 0 and owner.st_uid != 0:
        os.setgroups([])
        os.setgid(owner.st_gid)
        os.setuid(owner.st_uid)
        os.environ["HOME"] = str(connection.patroni_file().parent)


def _transfer(request: Request, directory: Path, application: str = "") -> Transfer:
    programs = connection.programs()
    _, over_network = connection.replication()
    address = {key: over_network[key] for key in ("host", "port")}
    local = Server(
        connection.local(), request.name, programs, is_local=True, application=application, for_clients=address
    )
    return Transfer(request, local, Server.of_url(request, programs, application), directory)


def _start(text: str, directory: Path) -> None:
    _transfer(Request.parse(text), directory)  # reports an invalid URL to the caller
    digest, record = hashlib.sha256(text.encode()).hexdigest(), directory / "request"
    if lock.is_held(directory) and record.is_file() and record.read_text() == digest:
        return
    _stop(directory)
    directory.mkdir(mode=0o700, exist_ok=True)
    record.write_text(digest)
    with (directory / "log").open("ab") as log:
        command = [sys.executable, "-m", "pgherd_instance", "transfer", "work"]
        worker = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=log, stderr=log, start_new_session=True, cwd="/"
        )
    assert worker.stdin is not None
    worker.stdin.write(text.encode())
    worker.stdin.close()
    # Until the worker has the lock, another request would start a second one.
    while worker.poll() is None and not lock.is_held(directory):
        time.sleep(0.1)


def _stop(directory: Path) -> None:
    """Kill the worker, which is safe at any point. Its group includes pg_dump and psql."""
    if lock.is_held(directory):
        with contextlib.suppress(ProcessLookupError, ValueError):
            os.killpg(int((directory / "lock").read_text()), signal.SIGKILL)
        while lock.is_held(directory):
            time.sleep(replication.POLL_INTERVAL)


def _work(request: Request, directory: Path) -> None:
    transfer = _transfer(request, directory)

    def prepare() -> None:
        post_init.run(os.environ.get("HUMAN_ROLE") or "zalandos", make_conninfo("", **connection.local()))

    def goes_on(report: Report) -> bool:
        # The operator starts the next worker with the Secret's current password.
        return "authentication failed" not in report.message and _is_primary(transfer.local)

    with lock.held(directory) as is_ours:
        if not is_ours:
            return
        reporter = _Reporter(Dcs(connection.patroni()), request.token)
        try:
            replication.store_password(transfer)
            (directory / "url").touch(0o600)
            (directory / "url").write_text(request.url)
            Worker(transfer, reporter.say, prepare).run(goes_on)
        except Exception as error:
            reporter.say(Report("interrupted", f"unexpected {type(error).__name__}; see {directory}/log in the pod"))
            raise
        finally:
            for name in ("pgpass", "url"):
                (directory / name).unlink(missing_ok=True)


def _is_primary(local: Server) -> bool:
    """False also while the server is down. The operator starts a worker wherever the next primary is."""
    try:
        return local.rows("SELECT pg_is_in_recovery()") == [(False,)]
    except psycopg.Error:
        return False


class _Reporter:
    """Publishes the latest report: a new phase at once, and otherwise at a limited rate."""

    def __init__(self, store: Dcs, token: str) -> None:
        self._store, self._token = store, token
        self._latest = self._written = Report("", "")
        self._written_at = 0.0
        self._lock = threading.Lock()
        self.say(Report("start", "checking both servers"))
        threading.Thread(target=self._repeat, name="reports", daemon=True).start()

    def say(self, report: Report) -> None:
        with self._lock:
            self._latest = report
            if (report.phase, report.moved) != (self._written.phase, self._written.moved):
                self._write()

    def _repeat(self) -> None:
        while True:
            time.sleep(AT_MOST_EVERY)
            with self._lock:
                if self._latest != self._written or time.monotonic() > self._written_at + AT_LEAST_EVERY:
                    self._write()

    def _write(self) -> None:
        self._written, self._written_at = self._latest, time.monotonic()
        phase, message, moved = self._latest
        at = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        report = {"token": self._token, "phase": phase, "message": message[:LONGEST_MESSAGE], "moved": moved, "at": at}
        self._store.annotate(REPORT, report)
