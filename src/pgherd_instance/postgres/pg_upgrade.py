"""Runs ``pg_upgrade`` and extracts its error messages."""

from __future__ import annotations

import contextlib
import re
import shutil
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator, Mapping
from pathlib import Path

import psycopg
from psycopg.conninfo import make_conninfo

from pgarchive.system import progress
from pgherd_instance.postgres import private_settings, sessions, subscription_state, upgrade_cost
from pgherd_instance.postgres.private_settings import LOCKS, PORT, USUAL_LOCKS
from pgherd_instance.postgres.programs import InstanceLayout, run
from pgherd_instance.postgres.upgrade_cost import Counts
from pgherd_instance.system import threads
from pgherd_instance.system.errors import InstanceError

LOGIN = "-c search_path=pg_catalog -c default_transaction_read_only=off -c synchronous_commit=local -c role=none"
_FILE = re.compile(r'^(\S+\.(?:txt|log))$|"([^"]+\.log)"')
_REFERRAL = re.compile(r"Consult the last few lines of (.+) for the probable cause of the failure\.")
_ERROR = re.compile(r"\b(ERROR|FATAL|PANIC):  |: error: ")
_PREAMBLE = re.compile(r"--|SELECT pg_catalog\.binary_upgrade_")
_HAS_SECRET = re.compile(r"(?i)\b(PASSWORD|CONNECTION|OPTIONS)\b.*")
STATEMENT_LENGTH = 120
SHOWN = 20
"""Number of lines quoted from each file that an error refers to."""


def pg_upgrade(
    layout: InstanceLayout, source: str, target: str, *, check: bool = False, keeps_wal: bool = False
) -> str:
    """Run ``pg_upgrade --link``, and return why it failed, or ''. ``check`` changes nothing, and the server may run.

    The new data also gets the :mod:`subscription_state`. ``keeps_wal`` keeps the old server from removing WAL that is
    not archived.
    """
    apart = _options(private_settings.APART)
    old_options = f"{apart} {_keeping_wal(source)}" if keeps_wal else apart
    directory = layout.directory / "work"
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(mode=0o700, parents=True)
    try:
        state = None
        if not check and subscription_state.may_exist(layout.data):
            with _server(layout, layout.data, source, old_options, directory) as conninfo:
                state = subscription_state.read(conninfo, source)
        if failure := _run(layout, source, target, old_options, directory, check=check):
            return failure
        if state:
            with _server(layout, layout.new, target, apart, directory) as conninfo:
                subscription_state.write(conninfo, state)
    except (InstanceError, psycopg.Error) as error:
        return f"cannot carry the subscriptions: {sessions.described(error)}"
    return ""


def _run(layout: InstanceLayout, source: str, target: str, old_options: str, directory: Path, *, check: bool) -> str:
    jobs = upgrade_cost.jobs()
    # A socket path is limited to 107 bytes.
    with tempfile.TemporaryDirectory(prefix="pgu-") as sockets:
        command = [
            layout.program(target, "pg_upgrade"),
            f"--old-datadir={layout.data}",
            f"--new-datadir={layout.new}",
            f"--old-bindir={layout.bin_dir(source)}",
            f"--new-bindir={layout.bin_dir(target)}",
            f"--username={layout.superuser.name}",
            f"--jobs={jobs}",
            f"--socketdir={sockets}",
            f"--old-options={old_options} {_options(room_for_locks(layout, source, jobs))}",
            f"--new-options={_options(private_settings.APART)}",
            "--link",
            *(["--check"] if check else []),
        ]
        with contextlib.nullcontext() if check else _reporting_progress(layout):
            done = run(layout, command, directory)
    return error_message(done, directory) if done.returncode else ""


@contextlib.contextmanager
def _server(layout: InstanceLayout, data: Path, major: str, options: str, directory: Path) -> Iterator[str]:
    """Run stopped data exactly as ``pg_upgrade`` does, and yield the superuser's login. Raises InstanceError.

    It needs the data's own configuration: other limits would be recorded in the WAL, and reach the replicas.
    """
    log = directory / f"postgresql-{major}.log"

    def control_server(*arguments: str) -> None:
        if run(layout, [layout.program(major, "pg_ctl"), "--wait", f"--pgdata={data}", *arguments]).returncode:
            raise InstanceError(" ".join([f"PostgreSQL {major} does not {arguments[-1]}:", *_excerpt(log)]))

    with tempfile.TemporaryDirectory(prefix="pgu-") as sockets:
        options += f" -b -p {PORT} -c listen_addresses= -c unix_socket_directories={sockets}"
        options += " -c max_slot_wal_keep_size=-1" if int(major) >= 13 else ""
        control_server(f"--log={log}", f"--options={options}", "start")
        try:
            user, password = layout.superuser.name, layout.superuser.password
            yield make_conninfo(
                host=sockets, port=PORT, dbname="template1", user=user, password=password, options=LOGIN
            )
        finally:
            control_server("--mode=fast", "stop")


def _keeping_wal(source: str) -> str:
    """Return the options of a server that wants to archive, and has no means to."""
    return "-c archive_mode=on -c archive_command=" + (" -c archive_library=" if int(source) >= 15 else "")


def _options(settings: Mapping[str, str]) -> str:
    return " ".join(f"-c {name}={value}" for name, value in settings.items())


def room_for_locks(layout: InstanceLayout, source: str, jobs: int) -> dict[str, str]:
    """Return the parameters with which the old server can lock all tables of the databases that are dumped at once."""
    each = private_settings.control_settings(layout.data, layout.bin_dir(source)).get(LOCKS, str(USUAL_LOCKS))
    return {LOCKS: each, **private_settings.room_for_locks(layout.data, int(each), databases=jobs)}


def _reporting_progress(layout: InstanceLayout) -> contextlib.AbstractContextManager[None]:
    """Log the progress until the block ends. It is visible only in the files that appear in the new cluster."""

    def watch(ended: threading.Event) -> None:
        began, old, empty = time.monotonic(), Counts.of(layout.data), sum(Counts.of(layout.new).relations)
        expected, total = upgrade_cost.duration(layout, old), max(sum(old.relations) - empty, 1)
        while not ended.wait(max(progress.FIRST, expected / 200)):
            share = (sum(Counts.of(layout.new).relations) - empty) / total
            progress.say(describe_progress(share, time.monotonic() - began, expected))

    return threads.beside_block(watch, "upgrade progress")


def describe_progress(share: float, elapsed: float, expected: float) -> str:
    """``share`` of the relations exist. The further it has got, the more the rate so far replaces the estimate."""
    if share <= 0:
        text, left = "pg_upgrade reads the definitions", expected - elapsed
    elif share < 1:
        text = f"pg_upgrade has created {int(share * 100)} % of the tables and indexes"
        left = (1 - share) * ((1 - share) * expected + elapsed)
    else:
        return "pg_upgrade completes the definitions and links the files"
    return f"{text}, about {progress.duration(left)} left" if left > 0 else f"{text}, which takes longer than expected"


def error_message(done: subprocess.CompletedProcess[str], directory: Path) -> str:
    """Return the output after the last passed check, with an excerpt of each file in ``directory`` that it names."""
    output = f"{done.stdout}\n{done.stderr}".replace(" for\nthe probable cause", " for the probable cause")
    lines = [line.strip() for line in output.splitlines()]
    passed = [number for number, line in enumerate(lines) if re.search(r"\s{2,}ok$", line)]
    kept: list[str] = []
    for line in lines[passed[-1] + 1 if passed else 0 :]:
        if line.startswith("Failure, exiting"):
            break
        if logs := _referred_logs(line, directory):
            kept += logs
            continue
        if line:
            kept.append(re.sub(r"\s{2,}", ": ", line))
        if file := _FILE.search(line):
            kept += _excerpt(directory / (file[1] or file[2]))
    return f"pg_upgrade: {' '.join(kept)}"


def _referred_logs(line: str, directory: Path) -> list[str]:
    """Return an excerpt of each log that the line tells the user to read. Other lines give an empty list."""
    referral = _REFERRAL.fullmatch(line)
    names = re.findall(r'"([^"]+)"', referral[1]) if referral else []
    return [text for name in names for text in _excerpt(directory / name) if text]


def _excerpt(file: Path) -> list[str]:
    try:
        return [quoted_error(file.read_text(errors="replace"))]
    except OSError:
        return []


def quoted_error(output: str) -> str:
    """Return a tool's last error with the beginning of the failed statement, or else the end of its output."""
    messages, _, statement = output.partition("Command was:")
    lines = [line.strip() for line in messages.splitlines() if line.strip(" ^") and not line.startswith("LINE ")]
    errors = [number for number, line in enumerate(lines) if _ERROR.search(line)]
    if not statement or not errors:
        return " ".join(lines[min([*errors[-1:], max(len(lines) - SHOWN, 0)]) :][:SHOWN])
    definition = (line for line in map(str.strip, statement.splitlines()) if line and not _PREAMBLE.match(line))
    beginning = _HAS_SECRET.sub("", next(definition, ""))[:STATEMENT_LENGTH]
    return f"{' '.join(lines[errors[-1] :][:SHOWN])} (in {beginning.rstrip(' (;')} …)"
