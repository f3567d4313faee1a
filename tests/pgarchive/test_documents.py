"""The JSON documents of a backup: WAL-G's are read and written back unchanged, and large ones are streamed."""

from __future__ import annotations

import json
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest

from pgarchive import manifest, sentinel
from pgarchive.manifest import Entry
from pgarchive.sentinel import Backup, Content, File, Tablespace
from pgarchive.system import json_stream

WALG = Path(__file__).parent / "walg"
SENTINELS = sorted(WALG.glob("*/basebackups_005/*_sentinel.json"))
STORED = datetime(2026, 12, 17, 8, tzinfo=UTC)


def pieces(text: bytes, size: int) -> Iterator[bytes]:
    return (text[start : start + size] for start in range(0, len(text), size))


def read(file: Path) -> Backup:
    name = file.name.removesuffix("_backup_stop_sentinel.json")
    return sentinel.parse(name, file.read_bytes(), (file.parent / name / "metadata.json").read_bytes(), STORED)


@pytest.mark.parametrize("file", SENTINELS, ids=lambda file: file.parts[-3])
def test_documents_of_walg_are_written_as_they_were_read(file: Path) -> None:
    backup = read(file)
    original, ours = json.loads(file.read_bytes()), json.loads(sentinel.sentinel(backup))
    details = json.loads((file.parent / backup.name / "metadata.json").read_bytes())
    for document, expected in ((ours, original), (json.loads(sentinel.metadata(backup)), details)):
        for key, value in expected.items():
            if key.lower().endswith("time"):
                assert datetime.fromisoformat(document[key]) == datetime.fromisoformat(value)
            elif value != {"base_prefix": backup.data_directory, "tablespaces": []} and value != 0:
                assert document.get(key) == value, key


def test_the_tablespace_and_the_parent_are_known() -> None:
    increment, _, _, with_tablespace = (
        read(file) for file in sorted(SENTINELS, key=lambda file: "_D_" not in file.name)
    )
    assert increment.parent is not None
    assert (increment.parent.name, increment.parent.count) == ("base_000000010000000000000002", 1)
    assert with_tablespace.tablespaces == (Tablespace("16398", "/home/postgres/pgdata/tblspc_fast"),)


def test_version_1_has_its_times_in_the_other_document() -> None:
    old = {"LSN": 33554472, "PgVersion": 110004, "FinishLSN": 33554720, "Files": {"/base/1/1259": {"IsSkipped": True}}}
    details = {"start_time": "2020-01-02T03:04:05Z", "finish_time": "2020-01-02T03:05:05Z", "is_permanent": True}
    text = json.dumps(old).encode()
    backup = sentinel.parse("base_000000010000000000000002", text, json.dumps(details).encode(), STORED)
    assert (backup.version, backup.permanent, backup.finished) == (1, True, datetime(2020, 1, 2, 3, 5, 5, tzinfo=UTC))
    assert list(sentinel.read_files([text])) == [("base/1/1259", Content.UNCHANGED)]


def test_wal_e_documents_have_only_positions() -> None:
    text = b'{"wal_segment_backup_stop": "000000010000000000000003", "wal_segment_offset_backup_stop": "00000120"}'
    backup = sentinel.parse("base_000000010000000000000002_00000040", text, None, STORED)
    assert (backup.start_lsn, backup.finish_lsn, backup.finished) == (0x2000040, 0x3000120, STORED)


@pytest.mark.parametrize("text", [b"[]", b"{}", b'{"LSN": 1, "DeltaFrom": "base_000000010000000000000002"}'])
def test_an_incomplete_document_is_refused(text: bytes) -> None:
    with pytest.raises(ValueError, match="the sentinel of"):
        sentinel.parse("base_000000010000000000000002", text, None, STORED)


def test_files_are_written_and_read_as_a_stream() -> None:
    files = [File("", 1), File("base/1/1259", 1765954317641142907), File("base/5/1", 2, Content.CHANGED_BLOCKS)]
    text = b"".join(sentinel.files_document(files, [("part_001.tar.lz4", ["", "base/1/1259", "base/5/1"])]))
    document = json.loads(text)
    assert document["Files"]["/base/1/1259"] == {
        "IsIncremented": False,
        "IsSkipped": False,
        "MTime": "2025-12-17T06:51:57.641142907Z",
    }
    assert document["TarFileSets"] == {"part_001.tar.lz4": ["/", "/base/1/1259", "/base/5/1"]}
    for size in (1, 7, 100000):
        assert list(sentinel.read_files(pieces(text, size))) == [(file.name, file.content) for file in files]


@pytest.mark.parametrize("size", [1, 2, 5, 1000])
def test_one_collection_of_a_document(size: int) -> None:
    text = json.dumps({"a": [1, {"b": [2]}], "n": 12345, "list": [123, "ü", None], "map": {"x": {"y": 1}}}).encode()
    assert list(json_stream.entries(pieces(text, size), "list")) == [123, "ü", None]
    assert list(json_stream.entries(pieces(text, size), "map")) == [("x", {"y": 1})]
    assert list(json_stream.entries(pieces(text, size), "absent")) == []


def test_a_truncated_document_is_an_error() -> None:
    with pytest.raises(ValueError):
        list(json_stream.entries([b'{"list": [1, 2'], "list"))


def test_the_base_of_an_increment_has_relations_only() -> None:
    backup = read(SENTINELS[0])
    names = [
        "base/5/1259",
        "base/5/1259.1",
        "base/5/INCREMENTAL.1260",
        "pg_tblspc/16398/PG_18_2025/5/16399",
        "base/5/1259_fsm",
    ]
    names += ["global/1260", "pg_xact/0000", "base/5/PG_VERSION"]
    text = b"".join(manifest.manifest(backup, [Entry(name, 8192, 1765954317, 7) for name in names]))
    base = b"".join(manifest.base_of_increment(backup, pieces(text, 100)))
    assert [entry.name for entry in manifest.read([base])] == names[:4]
    assert json.loads(base)["WAL-Ranges"] == [{"Timeline": 1, "Start-LSN": "0/2000028", "End-LSN": "0/2000120"}]


def test_a_name_that_is_not_utf_8_is_preserved() -> None:
    backup = read(SENTINELS[0])
    text = b"".join(manifest.manifest(backup, [Entry("caf\udce9", 1, 0)]))
    assert json.loads(text)["Files"][0]["Encoded-Path"] == "636166e9"
    assert [entry.name for entry in manifest.read([text])] == ["caf\udce9"]
