"""Streaming versions of the compression methods of WAL-G and WAL-E.

Invariant: reading a truncated or corrupt stream raises Damaged instead of returning fewer bytes. No piece is larger
than ``OUTPUT``, because one megabyte can expand to gigabytes of zeros.
"""

from __future__ import annotations

import lzma
import sys
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Protocol

from pgarchive.errors import ConfigurationError, Damaged

OUTPUT = 4 << 20
"""Maximum size of a decompressed piece, in bytes."""

Piece = bytes | memoryview
"""A piece of content. A ``memoryview`` is used up before the next piece is asked for: its buffer may be reused."""


class Compressor(Protocol):
    """The compressor interface of the standard library."""

    def compress(self, data: Piece, /) -> bytes: ...

    def flush(self) -> bytes: ...


class Decompressor(Protocol):
    """The decompressor interface of the standard library. ``eof`` ends one frame, and another may follow."""

    @property
    def eof(self) -> bool: ...

    @property
    def unused_data(self) -> bytes | None: ...

    def decompress(self, data: bytes, /, max_length: int = -1) -> bytes: ...


def _lz4_compressor(_: int | None) -> Compressor:
    import lz4.frame

    class Frame:
        """Independent blocks with a content checksum, as WAL-G writes them."""

        def __init__(self) -> None:
            self._context = lz4.frame.LZ4FrameCompressor(
                block_size=lz4.frame.BLOCKSIZE_MAX1MB, block_linked=False, content_checksum=True
            )
            self._header: bytes = self._context.begin()

        def compress(self, data: Piece, /) -> bytes:
            header, self._header = self._header, b""
            return header + bytes(self._context.compress(data))

        def flush(self) -> bytes:
            return self._header + bytes(self._context.flush())

    return Frame()


def _lz4_decompressor() -> Decompressor:
    import lz4.frame

    decompressor: Decompressor = lz4.frame.LZ4FrameDecompressor()
    return decompressor


def _zstd_compressor(level: int | None) -> Compressor:
    if sys.version_info >= (3, 14):
        from compression import zstd
    else:
        from backports import zstd

    parameter = zstd.CompressionParameter
    compressor: Compressor = zstd.ZstdCompressor(
        options={parameter.compression_level: level or 3, parameter.checksum_flag: 1}
    )
    return compressor


def _zstd_decompressor() -> Decompressor:
    if sys.version_info >= (3, 14):
        from compression import zstd
    else:
        from backports import zstd

    decompressor: Decompressor = zstd.ZstdDecompressor()
    return decompressor


def _brotli_compressor(level: int | None) -> Compressor:
    import brotli

    class Stream:
        def __init__(self) -> None:
            self._context = brotli.Compressor(quality=3 if level is None else level)

        def compress(self, data: Piece, /) -> bytes:
            output: bytes = self._context.process(data)
            return output

        def flush(self) -> bytes:
            output: bytes = self._context.finish()
            return output

    return Stream()


class _Brotli:
    """``Decompressor`` for a brotli stream, which has no frames and no checksum."""

    unused_data = b""

    def __init__(self) -> None:
        import brotli

        self._context = brotli.Decompressor()

    @property
    def eof(self) -> bool:
        return bool(self._context.is_finished())

    def decompress(self, data: bytes, /, max_length: int = -1) -> bytes:
        # The library stops after the limit, with up to twice as much.
        output: bytes = self._context.process(data, output_buffer_limit=max_length // 2)
        return output


class _Gzip:
    """``Decompressor`` for gzip, whose own object hands back what it has not read yet."""

    def __init__(self) -> None:
        self._context = zlib.decompressobj(wbits=31)

    @property
    def eof(self) -> bool:
        return self._context.eof

    @property
    def unused_data(self) -> bytes:
        return self._context.unused_data

    def decompress(self, data: bytes, /, max_length: int = -1) -> bytes:
        return self._context.decompress(self._context.unconsumed_tail + data, max_length)


class _Plain:
    """``Compressor`` that leaves the content as it is."""

    def compress(self, data: Piece, /) -> bytes:
        return bytes(data)

    def flush(self) -> bytes:
        return b""


@dataclass(frozen=True)
class Method:
    """``extension`` is that of the objects; ``level`` the variable with the compression's level, if there is one."""

    extension: str
    compressor: Callable[[int | None], Compressor]
    level: str = ""


METHODS: Mapping[str, Method] = {
    "lz4": Method("lz4", _lz4_compressor),
    "zstd": Method("zst", _zstd_compressor, "WALG_ZSTD_LEVEL"),
    "lzma": Method("lzma", lambda _: lzma.LZMACompressor(lzma.FORMAT_ALONE, preset=0)),
    "brotli": Method("br", _brotli_compressor),
    "gzip": Method("gz", lambda _: zlib.compressobj(level=6, wbits=31)),
    "none": Method("", lambda _: _Plain()),
}
"""Methods by their ``WALG_COMPRESSION_METHOD`` name. WAL-G reads ``gzip`` but does not write it."""

_DECOMPRESSORS: Mapping[str, Callable[[], Decompressor]] = {
    "lz4": _lz4_decompressor,
    "zst": _zstd_decompressor,
    "lzma": lambda: lzma.LZMADecompressor(lzma.FORMAT_ALONE),
    "br": _Brotli,
    "gz": _Gzip,
}

_SIGNATURES = {
    "lz4": b"\x04\x22\x4d\x18",
    "zst": b"\x28\xb5\x2f\xfd",
    "lzma": b"\x5d\0\0",
    "gz": b"\x1f\x8b\x08",
    "lzo": b"\x89LZO",
}

EXTENSIONS = (*_DECOMPRESSORS, "lzo")
"""Readable extensions. An object with none of them is uncompressed."""


def choose(variables: Mapping[str, str]) -> tuple[Method, int | None]:
    """(method, level) for writing; lz4 unless ``WALG_COMPRESSION_METHOD`` names another. Raises ConfigurationError."""
    name = variables.get("WALG_COMPRESSION_METHOD") or "lz4"
    if name not in METHODS:
        raise ConfigurationError("WALG_COMPRESSION_METHOD", f"is {name!r}", f"use one of {', '.join(METHODS)}")
    method = METHODS[name]
    level = variables.get(method.level, "")
    if level and not level.isdecimal():
        raise ConfigurationError(method.level, f"is {level!r}", "give a whole number")
    # Fail early, and import the library before the first file needs it.
    method.compressor(int(level) if level else None)
    return method, int(level) if level else None


def compress(method: Method, level: int | None, content: Iterable[Piece]) -> Iterator[bytes]:
    compressor = method.compressor(level)
    for piece in content:
        if output := compressor.compress(piece):
            yield output
    if output := compressor.flush():
        yield output


def decompress(extension: str, content: Iterable[bytes]) -> Iterator[bytes]:
    """Raises Damaged; its message lacks the object's name, which the caller knows."""
    if extension == "lzo":
        from pgarchive.codec import lzo

        return lzo.decompress(content)
    if extension not in _DECOMPRESSORS:
        return iter(content)
    return decompress_frames(_DECOMPRESSORS[extension], content)


def decompress_frames(new: Callable[[], Decompressor], content: Iterable[bytes]) -> Iterator[bytes]:
    """Decompresses one frame after the other, as WAL-G does."""
    decompressor, complete = new(), False
    for piece in content:
        data, output = piece, b""
        # A library that accepts more input may still hold output. It has none left after a call that returned nothing.
        while data or (output and not complete):
            output, complete = _next_output(decompressor, data), False
            if output:
                yield output
            data = b""
            if decompressor.eof:
                data = bytes(decompressor.unused_data or b"")
                decompressor, complete = new(), True
    if not complete:
        raise Damaged("the compressed content ends too early")


def _next_output(decompressor: Decompressor, data: bytes) -> bytes:
    try:
        return decompressor.decompress(data, max_length=OUTPUT)
    except MemoryError:
        raise
    except Exception as error:  # Each library has errors of its own.
        raise Damaged(f"the compressed content cannot be read ({error})") from None


def is_unencrypted(extension: str, head: bytes) -> bool:
    """True if an object that begins with these bytes is only compressed."""
    if extension in _SIGNATURES:
        return head.startswith(_SIGNATURES[extension])
    try:
        content = next(decompress(extension, [head]), b"")
    except Damaged:
        return False
    # WAL pages and tars have zeros in their headers, and history files are text.
    return bytes(5) in content or (bool(content) and content.isascii())
