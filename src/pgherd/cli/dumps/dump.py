"""``pgherd dump``: saves one database in a local file."""

from __future__ import annotations

import asyncio
import shlex
import sys
from collections.abc import Iterator
from contextlib import nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from pgarchive.system.progress import readable
from pgherd.cli import output
from pgherd.cli.dumps import files
from pgherd.cli.dumps.meter import Meter
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.output import Format
from pgherd.cli.psql import primary
from pgherd.client import dumps
from pgherd.client.masking import rules_of
from pgherd.client.objects import Object
from pgherd.client.views.members import read_members
from pgherd.client.views.overview import find
from pgherd.errors import PgherdError
from pgherd.kube.conversation import conversation
from pgherd.kube.resources import PODS
from pgjobs.dumps.protocol import DumpArguments, DumpFormat, DumpNotes
from pgjobs.masking.protocol import MaskedDump

_BY_SUFFIX = {".gz": DumpFormat.GZIP, **dict.fromkeys((".dump", ".backup", ".pgdump"), DumpFormat.CUSTOM)}
_NOT_WRITTEN = (".zst", ".xz", ".bz2", ".lz4", ".zip", ".tar")


@dataclass(frozen=True)
class DumpOptions:
    """The options that concern the command, and not pg_dump."""

    file: str
    is_masked: bool
    yes: bool
    form: Format


def format_of(file: str) -> DumpFormat:
    """Return the format that the name promises. Raises PgherdError if it is not available."""
    suffix = Path(file).suffix.lower()
    if suffix in _NOT_WRITTEN:
        raise PgherdError(f"{file}: pgherd writes no {suffix} files. To fix: use .sql, .sql.gz or .dump, or a pipe")
    return _BY_SUFFIX.get(suffix, DumpFormat.PLAIN)


async def dump(invocation: Invocation, name: str, arguments: DumpArguments, options: DumpOptions) -> None:
    file, is_piped = options.file, options.file == files.STANDARD
    _require_usable(arguments, options)
    if not is_piped and Path(file).is_file():
        confirm(f"Overwrite {file}?", yes=options.yes)
    meter = Meter(f"dumping {arguments.database}")
    # The next command of a pipe may use the terminal too.
    with files.written(file) as opened, nullcontext() if is_piped else meter.shown():
        async with invocation.session() as session:
            masked = _masked(await find(session, name), arguments) if options.is_masked else None
            pod = PODS.at(session.namespace, await primary(session, name, await read_members(session, name)))
            async with conversation(session.kube, pod) as stream:
                notes = await (
                    dumps.begin_masked_dump(stream, masked) if masked else dumps.begin_dump(stream, arguments)
                )
                for line in what_is_lost(arguments, notes, is_masked=options.is_masked):
                    output.note(line)
                async for piece in dumps.dump(stream):
                    await asyncio.to_thread(_write, opened, piece)
                    meter.update(len(piece))
    place = ("" if is_piped else f" to {file}") + (", masked" if masked else "")
    output.note(f"dumped {arguments.database}{place}: {readable(meter.size)} in {meter.elapsed}")
    for line in way_to_load(name, file, arguments, notes):
        output.note(line, style="yellow")
    omitted = _omitted(arguments, notes, is_masked=options.is_masked)
    output.result(dumps.Dumped(arguments.database, file, meter.size, options.is_masked, omitted), options.form)


def _require_usable(arguments: DumpArguments, options: DumpOptions) -> None:
    excluded = {
        "--table": arguments.tables,
        "--schema-only": arguments.schema_only,
        "--owners": arguments.owners,
        "--grants": arguments.grants,
        "the custom format": arguments.format is DumpFormat.CUSTOM,
    }
    if options.is_masked and (given := " and ".join(option for option, is_given in excluded.items() if is_given)):
        raise PgherdError(
            f"--masked cannot be combined with {given}. To fix: dump the whole database as .sql or .sql.gz"
        )
    if options.file == files.STANDARD and options.form.for_programs:
        raise PgherdError("the dump and the result of --output would both go to standard output. To fix: pass -f FILE")
    if options.file == files.STANDARD and sys.stdout.isatty():
        raise PgherdError("the dump would go to the terminal. To fix: pass -f FILE, or use a pipe")


def _masked(cluster: Object, arguments: DumpArguments) -> MaskedDump:
    if not (masking := rules_of(cluster, arguments.database)).tables:
        command = shlex.join(["pgherd", "masking", cluster["metadata"]["name"], "-d", arguments.database])
        raise PgherdError(f"spec.masking has no rules for {arguments.database}. To draft them: {command}")
    return MaskedDump(masking=masking, is_compressed=arguments.format is DumpFormat.GZIP)


def what_is_lost(arguments: DumpArguments, notes: DumpNotes, *, is_masked: bool = False) -> Iterator[str]:
    """Yield the lines that say what a database will lack if it is loaded from this dump."""
    yield f"the dump omits {', '.join(_omitted(arguments, notes, is_masked=is_masked))}"
    if notes.skipped and not notes.for_superuser:
        yield f"pgherd load skips its {', '.join(notes.skipped)}"


def _omitted(arguments: DumpArguments, notes: DumpNotes, *, is_masked: bool) -> tuple[str, ...]:
    optional = (("owners", "--owners", arguments.owners), ("privileges", "--grants", arguments.grants))
    left = (what if is_masked else f"{what} (without {option})" for what, option, is_given in optional if not is_given)
    return ("roles", "the database's settings", *notes.omitted, *left)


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
