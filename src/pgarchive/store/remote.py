"""A store in S3, Google Cloud Storage or Azure, based on obstore.

Only this package uses obstore, which signs and sends requests without holding the GIL.

Transient failures are retried here with a new signature (``retry``). Parts of a multipart upload are the exception,
because only obstore still has their content. It retries them after throttling and broken connections, but not after a
404. The upload then restarts if its content is re-iterable.

A read has no total timeout while data arrives. An interrupted read resumes at its last position.
"""

from __future__ import annotations

import contextlib
import io
import itertools
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any, TypeVar

import obstore
from obstore.exceptions import BaseError

from pgarchive.errors import AlreadyStored, ArchiveError, Missing, Refused, Unavailable
from pgarchive.location import Location
from pgarchive.store.clients import Clients
from pgarchive.store.concurrency import each
from pgarchive.store.errors import NotSupported, Transient, UploadGone, WrongRegion, meaning
from pgarchive.store.interface import CHUNK, PATIENCE, PROBE, Listing, StoredObject
from pgarchive.store.retry import Backoff
from pgarchive.system.memory import CONTAINER

PART = 8 << 20
"""Minimum part size of a multipart upload, in bytes."""
SMALL_PART = 5 << 20
"""The same while memory is not ample. It is the minimum of S3 and Google Cloud Storage."""
PARTS = 9_000
"""Maximum number of parts. S3 allows 10,000."""
AT_ONCE = 2 * PART
"""Bytes in flight per object, unless a single part is larger. While memory is not ample, it is one part."""
LARGEST_REQUEST = 64 << 20
"""Maximum bytes buffered for a single-request upload, the only kind that can be conditional."""
DELETED_AT_ONCE = 1_000
"""S3's limit on objects per delete request."""
MAX_CLOCK_SKEW = timedelta(minutes=15)
"""Maximum clock skew. S3 rejects requests beyond it."""
SHORT_LIVED = ("wal_tails/", "owner/", "holds/")
"""Directories whose objects are deleted or replaced within hours."""

T = TypeVar("T")


class RemoteStore:
    """See ``Store``. ``patience``: seconds for which a request is repeated."""

    def __init__(self, location: Location, patience: float = PATIENCE) -> None:
        self._name = str(location)
        self._location = location
        self._patience = patience
        self._clients = Clients(location, patience)
        self._answered = False
        self._conditional: bool | None = None
        self._probing = threading.Lock()

    def __str__(self) -> str:
        return self._name

    def _labels(self, name: str) -> dict[str, Any]:
        """Short-lived objects get no storage class, because the cheap classes bill a minimum size and duration."""
        attributes = {} if name.startswith(SHORT_LIVED) else dict(self._location.attributes)
        return {"attributes": attributes or None, "tags": dict(self._location.tags) or None}

    def write(self, name: str, content: Iterable[bytes], expected: int = 0) -> None:
        patience, furthest = Backoff(self._patience), 0
        while True:
            pieces, least = _Pieces(content), PART if CONTAINER.usage().is_ample(AT_ONCE) else SMALL_PART
            try:
                return self._write(name, pieces, expected, least)
            except Transient as error:
                # A small object has already been retried.
                if pieces.size < least or iter(content) is content:
                    raise
                if pieces.size > furthest:
                    furthest = pieces.size
                    patience.renew()
                patience.wait(error)

    def _write(self, name: str, pieces: _Pieces, expected: int = 0, least: int = PART) -> None:
        if not pieces.reaches(least):
            self._put(name, pieces.joined(), mode="overwrite")
            return
        if not self._answered:
            # A stream cannot be repeated in another region.
            self.stat(name)
        part, began = part_size(expected, least), datetime.now(UTC)
        at_once = AT_ONCE if least == PART else 0
        options: dict[str, Any] = {"chunk_size": part, "max_concurrency": max(1, at_once // part)}
        try:
            with self._errors(name):
                obstore.put(self._clients.parts, name, pieces, **self._labels(name), **options)
        except ArchiveError as error:
            if pieces.error is not None:
                raise pieces.error from None
            # If the final response was lost, the retry finds the upload already completed.
            if not (isinstance(error, UploadGone) and self._has_arrived(name, pieces.size, began)):
                raise

    def _has_arrived(self, name: str, size: int, began: datetime) -> bool:
        stored = self.stat(name)
        return stored is not None and stored.size == size and stored.modified > began - MAX_CLOCK_SKEW

    def create(self, name: str, content: Iterable[bytes]) -> None:
        pieces = _Pieces(content)
        if self._has_conditional_writes():
            beginning = pieces.joined(LARGEST_REQUEST)
            if len(beginning) < LARGEST_REQUEST:
                self._put(name, beginning, mode="create")
                return
            pieces = _Pieces(itertools.chain([beginning], pieces))
        if self.stat(name) is None:
            self._write(name, pieces)
        else:
            raise AlreadyStored(f"{name} is in {self} already")

    def _put(self, name: str, content: bytes, mode: str, *, may_be_ours: bool = True) -> None:
        """Upload in one request. With ``may_be_ours``, an identical object found on retry counts as success."""
        uncertain = False

        def put() -> None:
            nonlocal uncertain
            client = self._clients.upload
            options = {"mode": mode, **self._labels(name), "use_multipart": False}
            try:
                with self._errors(name):
                    obstore.put(client, name, content, **options)
            except AlreadyStored:
                if not (uncertain and may_be_ours and self._is_equal(name, content)):
                    raise
            except Transient as error:
                uncertain = True
                if error.timed_out and self._answers():
                    # The link is slow, so this time does not count as an outage.
                    self._clients.allow_longer(client)
                    error.timed_out = False
                raise

        self._with_retries(put)

    def _answers(self) -> bool:
        """True if the store sends any response to a small request."""
        try:
            with self._errors(PROBE):
                obstore.head(self._clients.quick, PROBE)
        except Transient as error:
            return not error.timed_out
        except ArchiveError:
            pass
        return True

    def _is_equal(self, name: str, content: bytes) -> bool:
        stored = self.stat(name)
        return stored is not None and stored.size == len(content) and b"".join(self.read(name)) == content

    def _has_conditional_writes(self) -> bool:
        """True if the store honors conditional writes. Tested once, by creating the same object twice."""
        with self._probing:
            if self._conditional is None:
                self._conditional = self._probe()
            return self._conditional

    def _probe(self) -> bool:
        for _ in range(2):
            try:
                self._put(PROBE, b"", mode="create", may_be_ours=False)
            except AlreadyStored:
                return True
            except NotSupported:
                return False
        return False

    def read(self, name: str, start: int = 0, length: int | None = None) -> Iterator[bytes]:
        if length == 0:
            return iter(())
        end = None if length is None else start + length
        return self._stream(name, self._with_retries(partial(self._open, name, start, end)))

    def _open(self, name: str, start: int, end: int | None) -> obstore.GetResult:
        options: dict[str, Any] = {}
        if end is not None:
            options["range"] = (start, end)
        elif start:
            options["range"] = {"offset": start}
        with self._errors(name):
            return obstore.get(self._clients.read, name, options=options)  # type: ignore[arg-type]

    def _stream(self, name: str, answer: obstore.GetResult) -> Iterator[bytes]:
        """The content to its end, by as many requests as it takes."""
        (position, end), version, patience = answer.range, _version(answer), Backoff(self._patience)
        following: obstore.GetResult | None = answer
        while True:
            try:
                following = following or self._reopen(name, position, end, version)
                with self._errors(name):
                    for piece in following.stream(min_chunk_size=CHUNK):
                        position += len(piece)
                        yield bytes(piece)
                        patience.renew()
                if position >= end:
                    return
                raise Transient(f"{name} in {self}: the answer ended {end - position} bytes too early")
            except Transient as error:
                following = None
                patience.wait(error)

    def _reopen(self, name: str, position: int, end: int, version: object) -> obstore.GetResult:
        try:
            answer = self._open(name, position, end)
        except Missing:
            # Only ``read`` itself may raise Missing: a partly read object must not look like one that never existed.
            raise Unavailable(f"{name} in {self} was deleted while it was read") from None
        if _version(answer) != version:
            raise Unavailable(f"{name} in {self} was replaced while it was read")
        return answer

    def stat(self, name: str) -> StoredObject | None:
        def ask() -> StoredObject:
            with self._errors(name):
                try:
                    return _stored(obstore.head(self._clients.read, name))
                except FileNotFoundError:
                    # A HEAD response has no body, which is needed to tell a missing object from a missing store.
                    return _stored(obstore.get(self._clients.read, name).meta)

        try:
            return self._with_retries(ask)
        except Missing:
            return None

    def find(self, names: Sequence[str], *, is_expected: bool = False) -> StoredObject | None:
        def ask() -> StoredObject | None:
            # Unlike stat, this need not tell a missing object from a missing store. The listing does that.
            with self._errors(names[0]), contextlib.suppress(FileNotFoundError):
                return _stored(obstore.head(self._clients.read, names[0]))
            return None

        if is_expected and (stored := self._with_retries(ask)):
            return stored
        first, last = min(names), max(names)
        try:
            listing = itertools.takewhile(lambda one: one.name <= last, self.tree(first.rpartition("/")[0], first[:-1]))
            listed = {stored.name: stored for stored in listing if stored.name in names}
        except Refused:
            return next(filter(None, each(self.stat, names)), None)
        return next(filter(None, map(listed.get, names)), None)

    def listing(self, name: str) -> Listing:
        def ask() -> Any:
            with self._errors(name or "/"):
                return obstore.list_with_delimiter(self._clients.lists, name or None)

        answer = self._with_retries(ask)
        objects = sorted(map(_stored, answer["objects"]), key=lambda stored: stored.name)
        return Listing(
            tuple(stored for stored in objects if stored.name != PROBE),
            tuple(sorted(map(str, answer["common_prefixes"]))),
        )

    def tree(self, name: str, after: str = "") -> Iterator[StoredObject]:
        def begin() -> tuple[Any, Iterator[Any]]:
            with self._errors(name or "/"):
                pages = iter(obstore.list(self._clients.lists, name or None, offset=after or None))
                return next(pages, ()), pages

        first, others = self._with_retries(begin)
        with self._errors(name or "/"):
            for objects in itertools.chain([first], others):
                yield from (_stored(found) for found in objects if found["path"] != PROBE)

    def delete(self, names: Iterable[str]) -> None:
        left = iter(names)
        while batch := list(itertools.islice(left, DELETED_AT_ONCE)):
            try:
                self._with_retries(partial(self._delete, batch))
            except Missing:
                # Azure and Google end at the first one that is missing.
                for name in batch:
                    with contextlib.suppress(Missing):
                        self._with_retries(partial(self._delete, [name]))

    def _delete(self, names: list[str]) -> None:
        others = f" and {len(names) - 1} more" if len(names) > 1 else ""
        with self._errors(f"{names[0]}{others}"):
            # Some stores take a tenth of a second for each object, and answer at the end.
            obstore.delete(self._clients.parts, names)

    def _with_retries(self, ask: Callable[[], T]) -> T:
        """Call ``ask``, retrying transient errors until the deadline and following region redirects."""
        patience = Backoff(self._patience)
        while True:
            try:
                answer = ask()
                self._answered = True
                return answer
            except Transient as error:
                patience.wait(error)
            except WrongRegion:
                if not self._clients.follow():
                    raise

    @contextlib.contextmanager
    def _errors(self, name: str) -> Iterator[None]:
        try:
            yield
        except (BaseError, OSError, ValueError, NotImplementedError) as error:
            raise meaning(error, name, self) from None


class _Pieces:
    """Counts streamed bytes in ``size``, and keeps the content's own exception, which obstore would wrap."""

    def __init__(self, content: Iterable[bytes]) -> None:
        self._content = iter(content)
        self._ahead: deque[bytes] = deque()
        self.error: BaseException | None = None
        self.size = 0

    def reaches(self, size: int) -> bool:
        """Read ahead, and return True if there are at least ``size`` bytes. Iteration frees them piece by piece."""
        with contextlib.suppress(StopIteration):
            while self.size < size:
                self._ahead.append(bytes(self._read()))
        return self.size >= size

    def joined(self, size: int = PART) -> bytes:
        """Take at least ``size`` bytes, fewer only at the end. ``bytes.join`` would need twice the memory."""
        buffer = io.BytesIO()
        for piece in self:
            buffer.write(piece)
            if buffer.tell() >= size:
                break
        return buffer.getvalue()

    def __iter__(self) -> Iterator[bytes]:
        return self

    def __next__(self) -> bytes:
        return self._ahead.popleft() if self._ahead else self._read()

    def _read(self) -> bytes:
        try:
            piece = next(self._content)
            self.size += len(piece)
            return piece
        except StopIteration:
            raise
        except BaseException as error:
            self.error = error
            raise


def part_size(expected: int, least: int = PART) -> int:
    """Bytes of each part of an object that may have ``expected`` bytes."""
    return max(least, -(-expected // PARTS))


def _stored(found: Any) -> StoredObject:
    return StoredObject(found["path"], found["size"], found["last_modified"])


def _version(answer: obstore.GetResult) -> object:
    """Return a value that changes when the object is replaced."""
    return answer.meta["e_tag"] or answer.meta["last_modified"], answer.meta["size"]
