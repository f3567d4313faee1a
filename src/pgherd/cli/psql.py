"""``pgherd psql``: runs psql in a member's pod, so it needs exec but no route to the database port."""

from __future__ import annotations

import asyncio
import getopt
import re
import sys
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from pgherd.cli.invocation import Invocation
from pgherd.cli.output import warn
from pgherd.client.author import author_of, record_command
from pgherd.client.queries import application_name, ending
from pgherd.client.session import LightSession
from pgherd.client.views.members import CONTAINER, Members, read_members
from pgherd.client.views.overview import find
from pgherd.client.views.stopped import no_server
from pgherd.errors import PgherdError
from pgherd.kube.execute import Command, attended, execute
from pgherd.kube.resources import PODS
from pgjobs.log_records import command_message

A_DAY = 24 * 3600.0


OPTIONS = "aAbc:d:eEf:F:h:HlL:no:p:P:qR:sStT:U:v:VwWxXz0?1"
LONG_OPTIONS = """
    echo-all no-align command= dbname= echo-errors echo-queries echo-hidden file= field-separator= host= html list
    log-file= no-readline single-transaction output= port= pset= quiet record-separator= single-step single-line
    tuples-only table-attr= username= set= variable= version no-password password expanded no-psqlrc
    field-separator-zero record-separator-zero help csv
""".split()  # noqa: SIM905 - a list of 36 lines says no more
"""The options of psql (its manual page, PostgreSQL 18)."""
WITHOUT_INPUT = frozenset({"-c", "--command", "-l", "--list", "-V", "--version", "-?", "--help"})
COPIES_INPUT = re.compile(r"\bcopy\b.*\bfrom\s+p?stdin\b", re.IGNORECASE | re.DOTALL)
"""Only such a command gets the input. Scripts often inherit one that never ends."""
FILE_COPIES_INPUT = re.compile(rb"^[ \t]*\\copy\b.*\bfrom\s+pstdin\b", re.IGNORECASE | re.MULTILINE)
END_OF_FILE = b"\n;\n\\q\n"
"""Ends one file of several on the same input, after its last statement."""


@dataclass(frozen=True)
class Psql:
    """Arguments for psql, in order, and the content of its input files.

    ``interactive``: it reads a terminal, or the standard input of this program. ``member`` and ``replica`` choose
    the pod, which is otherwise the primary's.
    """

    arguments: tuple[str, ...]
    interactive: bool
    input: bytes | None = field(default=None, repr=False)
    member: str = ""
    replica: bool = False

    def argv(self, superuser: str, name: str) -> list[str]:
        """The command line in the pod. Connections through the pod's socket need no password."""
        defaults = (f"PGUSER={superuser}", "PGDATABASE=postgres", f"PGAPPNAME={name}")
        return ["env", *defaults, "psql", *self.arguments]


def psql_call(words: Sequence[str]) -> Psql:
    """Parse psql's arguments, --member and --replica. Files given with -f are read locally, not in the pod.

    Raises PgherdError for unknown options and files that cannot be read.
    """
    try:
        options, rest = getopt.gnu_getopt(list(words), f"{OPTIONS}m:", [*LONG_OPTIONS, "member=", "replica"])
    except getopt.GetoptError as error:
        raise PgherdError(f"psql: {error}. See the options with: psql --help") from None
    arguments: list[str] = []
    files: list[bytes] = []
    member, replica = "", False
    for option, value in options:
        if option in ("-m", "--member"):
            member = value
        elif option == "--replica":
            replica = True
        elif option in ("-f", "--file"):
            files.append(_read(value))
            arguments += ["-f", "-"]
        elif option.startswith("--"):
            arguments.append(f"{option}={value}" if f"{option[2:]}=" in LONG_OPTIONS else option)
        else:
            arguments += [option, value] if f"{option[1]}:" in OPTIONS else [option]
    if member and replica:
        raise PgherdError("psql: --member and --replica exclude each other. Pass only one")
    copies = any(COPIES_INPUT.search(value) for option, value in options if option in ("-c", "--command"))
    has_local_file = any(value != "-" for option, value in options if option in ("-f", "--file"))
    if has_local_file and (copies or any(map(FILE_COPIES_INPUT.search, files))):
        raise PgherdError("psql -f: COPY cannot read the standard input too. To fix: pass all statements with -c")
    reads = not files and (copies or not WITHOUT_INPUT & {option for option, _ in options})
    return Psql((*arguments, *rest), reads, END_OF_FILE.join(files) if files else None, member, replica)


def _read(file: str) -> bytes:
    if file == "-":
        return sys.stdin.buffer.read()
    try:
        return Path(file).expanduser().read_bytes()
    except OSError as error:
        raise PgherdError(f"psql -f {file}: {error.strerror}. The path must be a local file") from None


async def run(invocation: Invocation, name: str, call: Psql) -> int:
    """Record the user in the member's log, and run psql in its pod. Returns psql's exit code."""
    async with invocation.light_session() as session:
        members, author = await asyncio.gather(read_members(session, name), author_of(session))
        member = await _chosen(session, name, members, call)
        if problem := await record_command(session, member, members.superuser, command_message(author, "psql")):
            warn(problem)
        pod = PODS.at(session.namespace, member)
        label = application_name(author)
        argv = call.argv(members.superuser, label)
        if call.interactive and sys.stdin.isatty() and sys.stdout.isatty():
            from pgherd.cli.terminal import attach

            return await attach(session.kube, pod, CONTAINER, argv)
        stdin = sys.stdin.buffer.read() if call.interactive else call.input
        command = Command(argv, CONTAINER, stdin, timeout=A_DAY)
        done = await execute(session.kube, pod, attended(command, ending(members.superuser, label)))
    sys.stdout.buffer.write(done.stdout)
    sys.stdout.buffer.flush()
    sys.stderr.buffer.write(done.stderr)
    sys.stderr.buffer.flush()
    return done.exit_code


async def _chosen(session: LightSession, name: str, members: Members, call: Psql) -> str:
    if not (members.rows and (call.member or call.replica)):
        return await primary(session, name, members)
    if call.member:
        return members.find(call.member).name
    replicas = [row for row in members.rows if row.healthy and not row.leads]
    if not replicas:
        raise PgherdError(f"{name} has no ready replica. To see its members: pgherd status {name}")
    return min(replicas, key=lambda row: (row.lag is None, row.lag or 0)).name


async def primary(session: LightSession, name: str, members: Members) -> str:
    """Name of the leader's pod. Without a leader, raises PgherdError with the members' states."""
    if members.leader is not None:
        return members.leader.name
    states = ", ".join(f"{row.name} ({row.trouble or row.state or 'starting'})" for row in members.rows) or "no members"
    raise no_server(await find(session, name), members, f"has no primary: {states}")
