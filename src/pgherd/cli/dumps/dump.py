"""``pgherd dump``: saves one database in a local file."""

from __future__ import annotations

import asyncio
import shlex
import sys
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path
from typing import IO

from pgarchive.system.progress import readable
from pgherd.cli import output
from pgherd.cli.dumps import files
from pgherd.cli.dumps.meter import Meter
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.psql import primary
from pgherd.client import dumps
from pgherd.client.views.members import read_members
from pgherd.errors import PgherdError
from pgherd.kube.conversation import conversation
from pgherd.kube.resources import PODS
from pgjobs.dumps.protocol import DumpArguments, DumpFormat, DumpNotes

_BY_SUFFIX = {".gz": DumpFormat.GZIP, **dict.fromkeys((".dump", ".backup", ".pgdump"), DumpFormat.CUSTOM)}
_NOT_WRITTEN = (".zst", ".xz", ".bz2", ".lz4", ".zip", ".tar")


def format_of(file: str) -> DumpFormat:
    """Return the format that the name promises. Raises PgherdError if it is not available."""
    suffix = Path(file).suffix.lower()
    if suffix in _NOT_WRITTEN:
        raise PgherdError(f"{file}: pgherd writes no {suffix} files. To fix: use .sql, .sql.gz or .dump, or a pipe")
    return _BY_SUFFIX.get(suffix, DumpFormat.PLAIN)


async def dump(invocation: Invocation, name: str, file: str, arguments: DumpArguments, *, yes: bool) -> None:
    is_piped = file == files.STANDARD
    if is_piped and sys.stdout.isatty():
        raise PgherdError("the dump would go to the terminal. To fix: pass -f FILE, or use a pipe")
    if not is_piped and Path(file).is_file():
        confirm(f"Overwrite {file}?", yes=yes)
    meter = Meter(f"dumping {arguments.database}")
    # The next command of a pipe may use the terminal too.
    with files.written(file) as opened, nullcontext() if is_piped else meter.shown():
        async with invocation.session() as session:
            pod = PODS.at(session.namespace, await primary(session, name, await read_members(session, name)))
            async with conversation(session.kube, pod) as stream:
                notes = await dumps.begin_dump(stream, arguments)
                for line in what_is_lost(arguments, notes):
                    output.note(line)
                async for piece in dumps.dump(stream):
                    await asyncio.to_thread(_write, opened, piece)
                    meter.update(len(piece))
    place = "" if is_piped else f" to {file}"
    output.note(f"dumped {arguments.database}{place}: {readable(meter.size)} in {meter.elapsed}")
    for line in way_to_load(name, file, arguments, notes):
        output.note(line, style="yellow")


def what_is_lost(arguments: DumpArguments, notes: DumpNotes) -> Iterator[str]:
    """Yield the lines that say what a database will lack if it is loaded from this dump."""
    omitted = [
        "roles",
        "the database's settings",
        *notes.omitted,
        *([] if arguments.owners else ["owners (without --owners)"]),
        *([] if arguments.grants else ["privileges (without --grants)"]),
    ]
    yield f"the dump omits {', '.join(omitted)}"
    if notes.skipped and not notes.for_superuser:
        yield f"pgherd load skips its {', '.join(notes.skipped)}"


def way_to_load(name: str, file: str, arguments: DumpArguments, notes: DumpNotes) -> Iterator[str]:
    """Yield the lines that say how to load the dump, if ``pgherd load`` alone does not."""
    if not notes.for_superuser:
        if notes.extensions:
            yield f"pgherd load cannot create the extensions {', '.join(notes.extensions)}. Before it, run:"
            yield f"pgherd psql TARGET -d DATABASE -c {shlex.quote(notes.preparation)}"
        return
    yield f"pgherd load cannot load this dump, because only a superuser can create {', '.join(notes.for_superuser)}."
    is_suitable = arguments.owners and arguments.format is DumpFormat.PLAIN and not arguments.tables
    path = shlex.quote(file if is_suitable and file != files.STANDARD else f"{arguments.database}.sql")
    if not is_suitable:
        yield "Dump the whole database as plain SQL, with its owners:"
        yield f"pgherd dump {name} -d {shlex.quote(arguments.database)} --owners --grants -f {path}"
    place = "the unused database postgres" if notes.has_data_of("pg_cron") else "an empty database"
    yield f"Load it as the superuser, into {place} of a cluster that has the same roles:"
    yield f"pgherd psql TARGET -d DATABASE {shlex.join(superuser_options(notes))} -f {path}"


def superuser_options(notes: DumpNotes) -> list[str]:
    """Return the options of psql for this dump. TimescaleDB would otherwise create its indexes and triggers twice."""
    restoring = ["-c", "SET timescaledb.restoring = on"] if notes.has_data_of("timescaledb") else []
    return ["-q", "-1", "-v", "ON_ERROR_STOP=1", *restoring]


def _write(opened: IO[bytes], piece: bytes) -> None:
    """An OSError would pass for a broken connection to the pod."""
    try:
        opened.write(piece)
    except OSError as error:
        raise PgherdError(f"cannot write the dump: {error.strerror}") from None
