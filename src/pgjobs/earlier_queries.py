"""The commands with which the images of the releases before this protocol answer queries."""

from __future__ import annotations

import json

from pgjobs import READ_ARCHIVE, READ_LOG, READ_SAMPLES, REQUEST_BACKUP, Answer, Request
from pgjobs.queries import ArchiveArguments, LogArguments, SamplesArguments

PROGRAMS = {
    REQUEST_BACKUP: "request-backup",
    READ_ARCHIVE: "read-archive",
    READ_LOG: "postgres-log",
    READ_SAMPLES: "pgherd-slow",
}


def command(request: Request) -> list[str]:
    """Return the command for a query in :data:`PROGRAMS`."""
    program = PROGRAMS[request.kind]
    if request.kind == REQUEST_BACKUP:
        return [program, request.id]
    if request.kind == READ_LOG:
        return [program, str(request.arguments_as(LogArguments).lines)]
    if request.kind == READ_SAMPLES:
        samples = request.arguments_as(SamplesArguments)
        if samples.only_incidents:
            return [program, "incidents"]
        return [program, "now" if samples.at is None else str(samples.at), str(samples.seconds)]
    archive = request.arguments_as(ArchiveArguments)
    return [program, *(["--deleted"] if archive.deleted else []), *(["--copy"] if archive.copy else [])]


def answer(kind: str, status: int, output: str, errors: str) -> Answer:
    """Translate the exit status, standard output and standard error of that command."""
    if status:
        return Answer(error=error_in(errors) or errors.strip() or f"{PROGRAMS[kind]} exited with status {status}")
    if kind == READ_LOG:
        return Answer(result=output.splitlines())
    try:
        return Answer(result=None if kind == REQUEST_BACKUP else json.loads(output.strip().rpartition("\n")[2]))
    except ValueError:
        return Answer(error=f"{PROGRAMS[kind]} printed no JSON")


def error_in(log: str) -> str:
    """Return the message with which a program of the pod has failed; empty if it logged none."""
    _, found, message = log.rpartition("ERROR root: ")
    return message.strip() if found else ""
