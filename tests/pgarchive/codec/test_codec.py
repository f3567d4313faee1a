"""Compression round trips, and the handling of truncated or changed content."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from pgarchive.codec.codec import codec_of, split_name
from pgarchive.codec.compression import METHODS, OUTPUT
from pgarchive.errors import ConfigurationError, Damaged
from pgarchive.store import CHUNK
from pgarchive.wal import open_archive

pytestmark = pytest.mark.xdist_group("archive-codec")

CONTENT = os.urandom(100_000) + b"The quick brown fox. " * 20_000 + bytes(3_000_000)
PIECE = 70_000
WALG = Path(__file__).parents[1] / "walg" / "lz4-chain-pg17"


def pieces(content: bytes) -> list[bytes]:
    return [content[start : start + PIECE] for start in range(0, len(content), PIECE)]


@pytest.mark.parametrize("method", METHODS)
def test_compressed_data_can_be_read(method: str) -> None:
    codec = codec_of({"WALG_COMPRESSION_METHOD": method})
    stored = b"".join(codec.encode(pieces(CONTENT)))
    assert b"".join(codec.decode("part" + codec.suffix, pieces(stored))) == CONTENT


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory) -> dict[str, bytes]:
    """WAL that PostgreSQL wrote, content that cannot be compressed, and content larger than any window."""
    file = tmp_path_factory.mktemp("pg_wal") / "segment"
    open_archive({"WALG_FILE_PREFIX": str(WALG)}).fetch("000000010000000000000004", file)
    return {
        "segment": file.read_bytes(),
        "random": os.urandom(OUTPUT + 100),
        "large": bytes(48 << 20) + os.urandom(1 << 20),
    }


@pytest.mark.parametrize("method", METHODS)
@pytest.mark.parametrize("name", ["segment", "random", "large"])
def test_segments_and_large_files_can_be_read(method: str, name: str, files: dict[str, bytes]) -> None:
    codec, content = codec_of({"WALG_COMPRESSION_METHOD": method}), files[name]
    stored = b"".join(codec.encode([content]))
    stream = (stored[start : start + CHUNK] for start in range(0, len(stored), CHUNK))
    read = list(codec.decode("part" + codec.suffix, stream))
    assert b"".join(read) == content
    assert max(map(len, read)) <= OUTPUT


@pytest.mark.parametrize("method", [method for method in METHODS if method != "none"])
def test_a_truncated_stream_is_an_error(method: str) -> None:
    codec = codec_of({"WALG_COMPRESSION_METHOD": method})
    stored = b"".join(codec.encode([CONTENT]))
    for length in (0, 1, len(stored) // 2, len(stored) - 1):
        with pytest.raises(Damaged, match="part"):
            list(codec.decode("part" + codec.suffix, pieces(stored[:length])))


@pytest.mark.parametrize("method", ["lz4", "zstd", "gzip"])
def test_a_changed_byte_is_an_error(method: str) -> None:
    codec = codec_of({"WALG_COMPRESSION_METHOD": method})
    stored = bytearray(b"".join(codec.encode([CONTENT])))
    stored[50_000] ^= 1
    with pytest.raises(Damaged):
        list(codec.decode("part" + codec.suffix, pieces(bytes(stored))))


def test_gigabytes_of_zeros_are_read_in_chunks() -> None:
    codec = codec_of({"WALG_COMPRESSION_METHOD": "zstd"})
    megabyte = bytes(1 << 20)
    stored = b"".join(codec.encode(megabyte for _ in range(64)))
    sizes = [len(piece) for piece in codec.decode("part.zst", [stored])]
    assert sum(sizes) == 64 << 20
    assert max(sizes) <= OUTPUT


def test_concatenated_frames_are_read_as_one_stream() -> None:
    codec = codec_of({})
    stored = b"".join([*codec.encode([b"one "]), *codec.encode([b"two"])])
    assert b"".join(codec.decode("part.lz4", [stored])) == b"one two"


def test_the_configured_extension_is_tried_first() -> None:
    names = codec_of({"WALG_COMPRESSION_METHOD": "zstd"}).names("00000002.history")
    assert names[:2] == ["00000002.history.zst", "00000002.history.lz4"]
    assert names[-1] == "00000002.history"
    assert [split_name(name)[0] for name in names] == ["00000002.history"] * len(names)


def test_an_unknown_method_is_refused_with_the_known_ones() -> None:
    with pytest.raises(ConfigurationError, match="WALG_COMPRESSION_METHOD is 'zip'; use one of lz4, zstd"):
        codec_of({"WALG_COMPRESSION_METHOD": "zip"})


def test_archives_of_wal_e_can_be_read() -> None:
    """The file was written by lzop 1.04, which WAL-E called."""
    stored = Path(__file__).with_name("written-by-lzop.lzo").read_bytes()
    foxes = b"".join(b"%d quick brown foxes. " % number for number in range(1000))
    assert b"".join(codec_of({}).decode("part.lzo", pieces(stored))) == foxes + bytes(500_000)
    changed = stored[:500] + bytes([stored[500] ^ 1]) + stored[501:]
    for damaged in (stored[:-1], stored[:20], changed):
        with pytest.raises(Damaged, match=r"part\.lzo"):
            list(codec_of({}).decode("part.lzo", [damaged]))
