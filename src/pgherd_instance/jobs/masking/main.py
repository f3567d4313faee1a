"""Serves the query ``check-masking``, the job ``masking`` and the stream ``dump-masked`` with this pod's server."""

from __future__ import annotations

import contextlib
import signal
from collections.abc import Iterator

from pgarchive.codec.compression import METHODS, compress
from pgherd_instance.jobs import caller
from pgherd_instance.jobs.masking import receiver, stream
from pgherd_instance.jobs.masking.stop import Stop
from pgherd_instance.jobs.masking.survey import survey
from pgherd_instance.jobs.one_database.server import Server
from pgherd_instance.jobs.one_database.streams import own_server
from pgherd_instance.jobs.runner import Job, JobType
from pgherd_instance.system.errors import InstanceError
from pgjobs import Answer, Phase, Request
from pgjobs.dumps.extensions import HARMLESS
from pgjobs.dumps.protocol import DumpNotes
from pgjobs.masking.protocol import MaskedDump, Masking, Refresh, Survey

CANCELLED = "the refresh was cancelled"


def check(request: Request) -> Survey:
    return survey(own_server(), request.arguments_as(Masking))


def send_dump(request: Request) -> None:
    with dumped(own_server(), request.arguments_as(MaskedDump)) as (notes, content):
        caller.send(Answer(result=notes))
        caller.send_file(content)


@contextlib.contextmanager
def dumped(server: Server, arguments: MaskedDump) -> Iterator[tuple[DumpNotes, Iterator[bytes]]]:
    """Provide the notes and the content of a masked dump. Both this call and the iteration raise InstanceError."""
    copy = stream.MaskedCopy(server, arguments.masking, Stop())
    extensions = {one.name for one in copy.survey.extensions if one.is_needed or one.name in HARMLESS}
    notes = DumpNotes(omitted=tuple(f"{kind} ({count})" for kind, count in copy.omitted.items()))
    with contextlib.closing(copy.steps(extensions)) as steps:
        script = stream.as_script(steps)
        yield notes, compress(METHODS["gzip"], None, script) if arguments.is_compressed else script


def _refresh(job: Job) -> None:
    arguments, stop = job.request.arguments_as(Refresh), Stop()
    signal.signal(signal.SIGTERM, lambda *_: stop.request(CANCELLED))
    try:
        copy = stream.MaskedCopy(own_server(), arguments.masking, stop)
        result = receiver.fill(copy, arguments.receiver, lambda subject: job.say(Phase.COPY, f"sending {subject}"))
    except InstanceError as error:
        job.say(Phase.CANCELLED if stop.reason == CANCELLED else Phase.FAILED, str(error))
    else:
        job.say(Phase.DONE, f"sent {result.rows} masked rows of {result.tables} tables", result)


JOB = JobType(_refresh, (Phase.COPY, "checking the rules"), Phase.FAILED, lambda job: job.request.arguments_as(Refresh))
