"""The local files of dumps. ``-`` is standard input or output."""

from __future__ import annotations

import asyncio
import contextlib
import os
import sys
import tarfile
import tempfile
import threading
from collections.abc import AsyncIterator, Iterator, Sequence
from concurrent.futures import Future
from functools import partial
from pathlib import Path
from typing import IO

from pgherd.errors import PgherdError
from pgjobs.dumps.protocol import CHUNK

STANDARD = "-"


@contextlib.contextmanager
def written(file: str) -> Iterator[IO[bytes]]:
    """Open the output. A file gets its name only when it is complete, and only its owner can read it."""
    if file == STANDARD:
        yield sys.stdout.buffer
        sys.stdout.buffer.flush()
        return
    path = Path(file)
    with _named_errors(file), contextlib.ExitStack() as stack:
        if path.exists() and not path.is_file():
            yield stack.enter_context(path.open("wb"))
            return
        path = path.resolve()
        descriptor, unfinished = tempfile.mkstemp(".unfinished", f"{path.name}.", path.parent)
        stack.callback(Path(unfinished).unlink, missing_ok=True)
        with open(descriptor, "wb") as opened:
            yield opened
            opened.flush()
            os.fsync(descriptor)
        os.replace(unfinished, path)


def read(file: str) -> tuple[AsyncIterator[bytes], int]:
    """Return the content, and its size or 0. A directory becomes a tar file. Raises PgherdError."""
    if file == STANDARD:
        return _in_background(file, iter(partial(os.read, sys.stdin.fileno(), CHUNK), b"")), 0
    path = Path(file).parent if Path(file).name == "toc.dat" else Path(file)
    with _named_errors(file):
        if not path.is_dir():
            return _in_background(file, _pieces(path)), path.stat().st_size
        if not (path / "toc.dat").exists():
            raise PgherdError(f"{file} has no toc.dat, so pg_dump did not write it. To fix: name one file in it")
        members = sorted(member for member in path.iterdir() if member.is_file())
        return _in_background(file, _tarred(members)), sum(member.stat().st_size for member in members)


def _pieces(path: Path) -> Iterator[bytes]:
    with path.open("rb", buffering=0) as opened:
        yield from iter(partial(opened.read, CHUNK), b"")


def _tarred(members: Sequence[Path]) -> Iterator[bytes]:
    for member in members:
        header = tarfile.TarInfo(member.name)
        header.size = member.stat().st_size
        yield header.tobuf()
        yield from _pieces(member)
        yield bytes(-header.size % tarfile.BLOCKSIZE)
    yield bytes(2 * tarfile.BLOCKSIZE)


async def _in_background(file: str, pieces: Iterator[bytes]) -> AsyncIterator[bytes]:
    """Read in daemon threads. With ``asyncio.to_thread``, a silent pipe would keep a failed command from exiting."""

    def fetch(result: Future[bytes | None]) -> None:
        try:
            result.set_result(next(pieces, None))
        except Exception as error:
            result.set_exception(error)

    while True:
        result: Future[bytes | None] = Future()
        result.set_running_or_notify_cancel()
        threading.Thread(target=fetch, args=(result,), daemon=True).start()
        with _named_errors(file):
            piece = await asyncio.wrap_future(result)
        if piece is None:
            return
        yield piece


@contextlib.contextmanager
def _named_errors(file: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise PgherdError(f"{file}: {error.strerror}") from None
