"""What a missing WAL file costs. Recoveries and standbys ask for many."""

from __future__ import annotations

from pathlib import Path

import pytest

from pgarchive import wal
from pgarchive.errors import Missing
from tests.support.stores.scripted_store import ScriptedStore

SEGMENT = "000000010000000000000002"


def test_each_possible_suffix_is_asked_for_once(scripted: tuple[ScriptedStore, dict[str, str]], tmp_path: Path) -> None:
    proxy, variables = scripted
    archive = wal.open_archive(variables)
    names = archive.codec.names(SEGMENT)
    with pytest.raises(Missing):
        archive.stored(SEGMENT)
    assert sorted(call.path.rpartition("/")[2] for call in proxy.calls) == sorted(names)
    proxy.calls.clear()
    assert not archive.has(SEGMENT)
    assert len(proxy.calls) == len(names) + 1

    (file := tmp_path / SEGMENT).write_bytes(b"WAL")
    wal.open_archive({**variables, "WALG_COMPRESSION_METHOD": "zstd"}).push(file)
    assert (archive.has(SEGMENT), b"".join(archive.read(SEGMENT))) == (True, b"WAL")
