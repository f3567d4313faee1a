"""Serves the requests ``dump`` and ``load`` with this pod's server."""

from __future__ import annotations

from pgherd_instance.jobs import caller
from pgherd_instance.jobs.one_database import dump, load
from pgherd_instance.jobs.one_database.server import Server
from pgherd_instance.postgres import connection
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system.errors import InstanceError
from pgjobs import Answer, Request
from pgjobs.dumps.protocol import DumpArguments, LoadArguments, LoadState


def send_dump(request: Request) -> None:
    notes, content = dump.with_notes(own_server(), request.arguments_as(DumpArguments))
    caller.send(Answer(result=notes))
    caller.send_file(content)


def receive_dump(request: Request) -> LoadState:
    return load.load(own_server(), request.arguments_as(LoadArguments), caller.receive_file(), _report)


def _report(state: LoadState) -> None:
    if caller.is_gone():
        raise InstanceError(caller.GONE)
    caller.send(Answer(result=state))
    if state.is_ready:
        list(caller.receive_file())


def own_server() -> Server:
    layout = InstanceLayout.configured(connection.patroni())
    return Server(connection.local(), connection.programs(), layout.data, layout.root)
