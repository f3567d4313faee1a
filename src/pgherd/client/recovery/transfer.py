"""Pipes pg_dump from one cluster into psql in another, in one transaction.

Both run in pods and use the trusted local socket, so no password or ``pg_hba`` rule is needed. The data streams through
this process and is not stored.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from pgherd.client.queries import conninfo, rows
from pgherd.client.session import Session
from pgherd.client.views.members import CONTAINER, read_members, readable
from pgherd.client.views.overview import find
from pgherd.client.views.stopped import no_server
from pgherd.errors import PgherdError
from pgherd.kube.exec_pipe import End, pipe
from pgherd.kube.execute import Command, execute
from pgherd.kube.resources import PODS
from pgjobs.dumps.column_versions import VersionFilter
from pgjobs.session_options import NO_SESSION_TIMEOUTS

SET_TIMEOUTS = "SET LOCAL lock_timeout = '10s'; SET LOCAL statement_timeout = 0"
"""Lock waits are limited, because a waiting lock request blocks other users of the table."""
LONG = 24 * 3600.0
"""Timeout in seconds. Validating a foreign key scans the whole table, and reports no progress.

So this is fixed, and only ends a command that the user has left behind.
"""
SPARE = 1.2
"""Disk space needed, relative to the size of the data, which also passes through the WAL."""


_PLACE = """SELECT pg_catalog.json_build_array(
  (pg_catalog.current_setting('server_version_num')::int / 10000)::text,
  pg_catalog.split_part(pg_catalog.current_setting('unix_socket_directories'), ',', 1),
  pg_catalog.current_setting('port'))"""
# A pod may have several versions, and an older server rejects the output of a newer pg_dump.
_OWN_PROGRAMS = """set -e
programs="$PGHERD_POD_ROOT/usr/lib/postgresql/$1/bin"
if [ -x "$programs/pg_dump" ]; then PATH="$programs:$PATH"; fi
export PATH PGHOST="$2" PGPORT="$3" PGUSER="$4"
shift 4
"""


@dataclass(frozen=True)
class Server:
    """The primary of a cluster, and one of its databases."""

    session: Session
    cluster: str
    pod: str
    user: str
    database: str

    def of(self, database: str) -> Server:
        return replace(self, database=database)

    async def script(self, text: str, *arguments: str) -> list[str]:
        """Wrap a shell script so that it uses the programs and connection settings of this server."""
        place: list[str] = await self.ask(_PLACE)
        return ["sh", "-c", _OWN_PROGRAMS + text, "copy", *place, self.user, *arguments]

    async def ask(self, query: str) -> Any:
        """The one JSON value that the query returns; None for no row. Names in it are qualified."""
        found = await rows(self.session, self.pod, self.user, f"SET search_path = ''; {query}", self.database)
        return json.loads(found[0]) if found else None

    async def run(self, *statements: str) -> None:
        """Run the statements in one read-write transaction. Raises PgherdError with the server's message."""
        text = "; ".join(("BEGIN READ WRITE", NO_SESSION_TIMEOUTS, SET_TIMEOUTS, *statements, "COMMIT"))
        await rows(self.session, self.pod, self.user, text, self.database, LONG)


async def server(session: Session, cluster: str, database: str) -> Server:
    """Find the cluster's primary. Raises PgherdError if it has none."""
    members = await read_members(session, cluster)
    if members.leader is None:
        raise no_server(await find(session, cluster), members, "has no primary now")
    return Server(session, cluster, members.leader.name, members.superuser, database)


async def require_disk_space(target: Server, size: int) -> None:
    """Raise PgherdError if the data would fill the target's volume."""
    directory = await target.ask("SELECT to_json(pg_catalog.current_setting('data_directory'))")
    command = Command(["df", "-Pk", directory], CONTAINER)
    done = await execute(target.session.kube, PODS.at(target.session.namespace, target.pod), command)
    message = done.stdout.decode().splitlines()[-1].split() if not done.exit_code else []
    free = int(message[3]) * 1024 if len(message) > 3 and message[3].isdigit() else None
    if free is not None and free < size * SPARE:
        raise PgherdError(
            f"the volume of {target.pod} has {readable(free)} free, but copying {readable(size)} needs "
            f"{readable(int(size * SPARE))}. To fix: pgherd set {target.cluster} volume.size=…"
        )


async def copy(source: Server, target: Server, dump: Sequence[str], first: str = "", last: str = "") -> int:
    """Run the output of ``dump`` on the target in one transaction, and return its size in bytes.

    ``first`` and ``last`` are statements to run around it. On failure, nothing is changed and PgherdError carries the
    program's message.
    """
    place = PODS.at(source.session.namespace, source.pod)
    psql = ["psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-o", "/dev/null", "-U", target.user]
    psql += ["-d", conninfo(target.database), "-f", "-"]
    done = await pipe(
        source.session.kube,
        End(place, CONTAINER, dump),
        End(PODS.at(target.session.namespace, target.pod), CONTAINER, psql),
        f"{NO_SESSION_TIMEOUTS};\nBEGIN READ WRITE;\n{first}\n".encode(),
        f"\n{last}\nCOMMIT;\n".encode(),
        VersionFilter(),
    )
    for ended, pod in ((done.target, target.pod), (done.source, source.pod)):
        if ended is not None and ended.exit_code:
            message = ended.stderr.decode("utf-8", "replace").strip()
            raise PgherdError(f"nothing was changed, because {pod} refused: {message}")
    if done.source is None:
        raise PgherdError(f"nothing was changed: psql in {target.pod} ended before it had read everything")
    return done.size
