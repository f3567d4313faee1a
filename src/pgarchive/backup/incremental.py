"""An incremental base backup: PostgreSQL 17 and newer send only the blocks that changed since the parent.

The server finds them in its WAL summaries (``summarize_wal``) without reading unchanged files. It receives the parent's
manifest and sends tar archives over the replication protocol. They are stored in WAL-G's delta format, so WAL-G can
restore and extend the chain.
"""

from __future__ import annotations

import itertools
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from tarfile import DIRTYPE, TarInfo
from typing import IO

from pgarchive import increment, manifest
from pgarchive.archive import Archive
from pgarchive.backup.draft import Draft
from pgarchive.backup.full import Options
from pgarchive.backup.ledger import Packed
from pgarchive.codec import tar
from pgarchive.codec.compression import Piece
from pgarchive.data_directory import CONTROL, is_left_out
from pgarchive.names import BackupName, Segment
from pgarchive.replication import BaseBackup, ReplicationConnection
from pgarchive.sentinel import Backup, Content, Parent
from pgarchive.server import Identity, Stopped, tablespaces
from pgarchive.store import CHUNK
from pgjobs.values import format_lsn

LABELS = ("backup_label", "tablespace_map")
_REFERENCE = b"INCREMENTAL FROM"


def back_up(
    archive: Archive, data: Path, places: Sequence[str], identity: Identity, parent: Backup, options: Options
) -> Backup:
    """Like ``full.back_up``. ``data`` is only recorded: the server reads its own files. ``places`` as for
    ``ReplicationConnection``.

    :raises ServerError: the server cannot make this increment, for instance without summaries since the parent.
    """
    started = datetime.now(UTC)
    stored_manifest = archive.store.read(f"{BackupName.parse(parent.name).directory}/backup_manifest")
    with closing(ReplicationConnection(places)) as connection, tempfile.TemporaryFile() as new_manifest:
        connection.upload_manifest(manifest.base_of_increment(parent, stored_manifest))
        copy = connection.start_incremental_backup()
        segment = Segment.at(copy.start_lsn, copy.timeline, identity.segment_size)
        name = BackupName(str(segment), BackupName.parse(parent.name).start)
        with Draft(archive, name, options.budget(), options.maker) as draft:
            options.after_claim(draft.name)
            received = _Received(copy, new_manifest)
            entries = received.entries()
            while first := next(entries, None):
                draft.part(partial(_tar, first, entries, options.part_size))
            stopped = Stopped(copy.finish(), received.label, received.tablespace_map)
            backup = Backup(
                name=str(draft.name),
                start_lsn=copy.start_lsn,
                finish_lsn=stopped.lsn,
                started=started,
                finished=datetime.now(UTC),
                server_version=identity.version,
                system_identifier=identity.system_identifier,
                data_directory=str(data),
                hostname=draft.maker,
                parent=_parent(parent),
                corrupt_pages=tuple(connection.corrupt_pages()),
                tablespaces=tablespaces(stopped.tablespace_map),
                permanent=options.permanent,
                user_data=options.user_data,
            )
            new_manifest.seek(0)
            return draft.complete(backup, received.control, stopped, iter(lambda: new_manifest.read(CHUNK), b""))


def reference(parent: Parent, major: int) -> bytes:
    """The lines at the end of the server's ``backup_label`` that are not stored."""
    timeline = BackupName.parse(parent.name).timeline
    # PostgreSQL 19 pads the lower half with zeros.
    position = f"{parent.lsn >> 32:X}/{parent.lsn & 0xFFFFFFFF:08X}" if major >= 19 else format_lsn(parent.lsn)
    return b"%s LSN: %s\n%s TLI: %d\n" % (_REFERENCE, position.encode(), _REFERENCE, timeline)


def _parent(parent: Backup) -> Parent:
    older = parent.parent
    return Parent(parent.name, parent.start_lsn, older.full if older else parent.name, older.count + 1 if older else 1)


@dataclass(frozen=True)
class _Entry:
    """A file or directory that the server sends; its content is next in ``reader``."""

    member: TarInfo
    reader: tar.Reader


class _Received:
    """Splits the server's stream into ordinary files and the few that are stored separately."""

    def __init__(self, copy: BaseBackup, new_manifest: IO[bytes]) -> None:
        self.label = self.tablespace_map = ""
        self.control = b""
        self._copy = copy
        self._manifest = new_manifest

    def entries(self) -> Iterator[_Entry]:
        """Files and directories, named by their path in the data directory. Each has to be read before the next one."""
        for name, pieces in self._copy.archives():
            if not name:
                self._manifest.writelines(pieces)
                continue
            prefix = "" if name == "base.tar" else f"pg_tblspc/{name.removesuffix('.tar')}/"
            reader = tar.Reader(name, pieces)
            if not prefix:
                yield _Entry(_root(), reader)
            for member in tar.members(reader):
                member.name = (prefix + member.name.removeprefix("./")).strip("/")
                if self._keep(member, reader):
                    continue
                # The server also sends files such as standby.signal and its log.
                if member.isdir() or (member.isreg() and not is_left_out(member.name)):
                    yield _Entry(member, reader)

    def _keep(self, member: TarInfo, reader: tar.Reader) -> bool:
        """Read the member and return True if it is stored separately."""
        if member.name == CONTROL:
            self.control = reader.exactly(member.size)
        elif member.name == "backup_label":
            # The restored directory is complete, and the server would not start with these lines.
            lines = reader.exactly(member.size).splitlines(keepends=True)
            self.label = b"".join(line for line in lines if not line.startswith(_REFERENCE)).decode()
        elif member.name == "tablespace_map":
            self.tablespace_map = reader.exactly(member.size).decode()
        else:
            return False
        return True


def _root() -> TarInfo:
    """The data directory itself, which the server does not send. A wider mode would keep the server from starting."""
    member = TarInfo("")
    member.type, member.mode = DIRTYPE, 0o700
    return member


def _tar(first: _Entry, entries: Iterator[_Entry], size: int, packed: list[Packed]) -> Iterator[Piece]:
    total = 0
    for entry in itertools.chain([first], entries):
        for piece in _pack(entry, packed):
            total += len(piece)
            yield piece
        if total >= size:
            break
    yield tar.END


def _pack(entry: _Entry, packed: list[Packed]) -> Iterable[Piece]:
    member, reader = entry.member, entry.reader
    directory, _, base = member.name.rpartition("/")
    modified = int(member.mtime) * 10**9
    if member.isdir():
        packed.append(Packed(member.name, modified, is_directory=True))
        return [_header(member, member.name, 0)]
    if not base.startswith(increment.NAME):
        packed.append(Packed(member.name, modified, size=member.size))
        size = member.size
        return itertools.chain([_header(member, member.name, size)], reader.pieces(size), [bytes(tar.padding(size))])
    name = f"{directory}/{base.removeprefix(increment.NAME)}"
    start = reader.exactly(increment.SERVER_START_LENGTH)
    length = increment.server_header_length(start)
    translation = increment.translate(start + reader.exactly(length - len(start)))
    packed.append(Packed(name, modified, size=translation.file_size, content=Content.CHANGED_BLOCKS.value))
    return _changed_blocks(member, name, reader, translation)


def _changed_blocks(
    member: TarInfo, name: str, reader: tar.Reader, translation: increment.Translation
) -> Iterator[Piece]:
    yield _header(member, name, translation.length) + translation.header
    yield from itertools.repeat(bytes(increment.PAGE), translation.zero_pages)
    yield from reader.pieces(translation.pages * increment.PAGE)
    yield bytes(tar.padding(translation.length))


def _header(member: TarInfo, name: str, size: int) -> bytes:
    member.name, member.size = f"/{name}", size
    return tar.to_bytes(member)
