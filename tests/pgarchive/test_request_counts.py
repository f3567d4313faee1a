"""The requests that reading an archive costs. A distant store takes tens of milliseconds for each."""

from __future__ import annotations

import uuid
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from pgarchive import wal
from pgarchive.archive import open_archive, read_contents
from pgarchive.archiver import loader
from pgarchive.archiver.loader import Loader
from pgarchive.errors import Missing
from pgarchive.names import Segment
from pgarchive.store import open_store
from pgarchive.survey import survey
from tests.support.host.polling import eventually
from tests.support.stores.google_storage import Storage
from tests.support.stores.scripted_store import Fault, ScriptedStore, scripted_store

Counted = tuple[ScriptedStore, dict[str, str]]
SIZE = 1 << 20
SEGMENT, *LATER = (str(Segment(1, number, SIZE)) for number in range(2, 6))
WALG = Path(__file__).parent / "walg/lz4-chain-pg17"


@pytest.fixture
def counted(storage: Storage) -> Iterator[Counted]:
    with scripted_store(storage.address) as proxy:
        yield proxy, proxy.in_front_of(storage.variables(uuid.uuid4().hex))


def requests(proxy: ScriptedStore) -> list[str]:
    """Return the requests since the last call."""
    calls, proxy.calls = proxy.calls, []
    return ["LIST" if "prefix" in call.query else f"{call.method} {call.path.rpartition('/')[2]}" for call in calls]


def push_as_zstd(variables: dict[str, str], folder: Path, *names: str) -> None:
    for name in names:
        (folder / name).write_bytes(name.encode().ljust(SIZE))
        wal.open_archive({**variables, "WALG_COMPRESSION_METHOD": "zstd"}).push(folder / name)


def test_one_listing_rules_out_all_other_suffixes(counted: Counted, tmp_path: Path) -> None:
    proxy, variables = counted
    archive = wal.open_archive(variables)
    with pytest.raises(Missing):
        archive.stored(SEGMENT)
    assert not archive.has(SEGMENT)
    assert requests(proxy) == [f"GET {SEGMENT}.lz4", "LIST", f"HEAD {SEGMENT}.lz4", "LIST"]

    push_as_zstd(variables, tmp_path, SEGMENT)
    assert (archive.has(SEGMENT), b"".join(archive.read(SEGMENT)).strip()) == (True, SEGMENT.encode())


def test_each_suffix_is_tried_if_the_listing_is_denied(counted: Counted, tmp_path: Path) -> None:
    proxy, variables = counted
    push_as_zstd(variables, tmp_path, SEGMENT)
    proxy.meet(Fault(403, "AccessDenied"), when=lambda call: "prefix" in call.query)
    assert [wal.open_archive(variables).has(name) for name in (SEGMENT, LATER[0])] == [True, False]


def test_a_recovery_prefetches_with_the_last_suffix_and_only_what_it_needs(counted: Counted, tmp_path: Path) -> None:
    proxy, variables = counted
    push_as_zstd(variables, tmp_path, SEGMENT, *LATER)
    requests(proxy)
    with closing(Loader(wal.open_archive(variables), tmp_path / "ahead", last=4)) as loading:
        loading.fetch(SEGMENT, tmp_path / "fetched", or_tail=True)
        eventually(lambda: all((tmp_path / "ahead" / name).exists() for name in LATER[:2]), "both are prefetched")
        for name in LATER[:2]:
            loading.fetch(name, tmp_path / "fetched", or_tail=True)
    found = [f"GET {name}.zst" for name in (SEGMENT, *LATER[:2])]
    assert sorted(requests(proxy)) == [f"GET {SEGMENT}.lz4", *found, "LIST"]


def test_a_slow_server_gets_only_the_next_file_in_advance(counted: Counted, tmp_path: Path) -> None:
    """Earlier ones would be evicted from a small page cache before the replay reads them."""
    _, variables = counted
    names = [str(Segment(1, number, SIZE)) for number in range(1, 9)]
    push_as_zstd(variables, tmp_path, *names)
    with closing(Loader(wal.open_archive(variables), ahead := tmp_path / "ahead")) as loading:
        for name in names[:5]:
            loading.fetch(name, tmp_path / "fetched", or_tail=True)
            eventually(lambda: all(one.done() for one in loading._loading.values()), "the downloads have ended")
        assert [file.name for file in ahead.iterdir()] == [names[5]]


@pytest.mark.parametrize("ends_recovery", [False, True])
def test_a_polling_standby_lists_rarely_and_a_recovery_always(
    counted: Counted, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, ends_recovery: bool
) -> None:
    proxy, variables = counted
    with closing(Loader(wal.open_archive(variables), tmp_path / "ahead")) as loading:
        for _ in range(3):
            with pytest.raises(Missing):
                loading.fetch(SEGMENT, tmp_path / "fetched")
        assert requests(proxy) == [f"GET {SEGMENT}.lz4", "LIST", f"GET {SEGMENT}.lz4", f"GET {SEGMENT}.lz4"]
        push_as_zstd(variables, tmp_path, SEGMENT)
        if not ends_recovery:
            monkeypatch.setattr(loader, "LISTING_INTERVAL", 0)
        loading.fetch(SEGMENT, tmp_path / "fetched", or_tail=ends_recovery)
    assert (tmp_path / "fetched").read_bytes().strip() == SEGMENT.encode()


def upload_walg_archive(variables: dict[str, str]) -> None:
    store = open_store(variables)
    for file in filter(Path.is_file, WALG.rglob("*")):
        store.write(str(file.relative_to(WALG)), [file.read_bytes()])


def test_a_survey_repeats_no_request(counted: Counted) -> None:
    proxy, variables = counted
    upload_walg_archive(variables)
    proxy.calls.clear()
    archive = open_archive(variables)
    assert not survey(archive, read_contents(archive)).flaws
    distinct = {(call.identity, call.query.get("prefix")) for call in proxy.calls}
    assert len(proxy.calls) == len(distinct) <= 29


def test_a_survey_names_an_empty_file(variables: dict[str, str]) -> None:
    """Object stores refuse to read the first bytes of an empty object."""
    upload_walg_archive(variables)
    archive = open_archive(variables)
    archive.store.write(f"wal_005/{LATER[0]}.lz4", [b""])
    assert "the content is empty" in survey(archive, read_contents(archive)).unreadable[LATER[0]]
