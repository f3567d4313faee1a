"""Archiving and fetching WAL, checked with ``pg_waldump`` and against archives that the real WAL-G wrote."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

import pytest

from pgarchive.codec.codec import codec_of
from pgarchive.codec.compression import METHODS
from pgarchive.errors import ArchiveError, Damaged, ForeignContent, Missing
from pgarchive.names import SEGMENT_SIZE, WAL_DIRECTORY, Segment, is_segment
from pgarchive.store import Store, open_store
from pgarchive.wal import WalArchive, open_archive
from pgarchive.wal_records import PAGE, system_identifier
from tests.support.servers.postgresql_server import binaries

pytestmark = pytest.mark.xdist_group("archive-wal")

WALG = Path(__file__).parent / "walg"
ARCHIVES = {"lz4-chain-pg17": 17, "zstd-tablespace-pg18": 18, "lzma-remote-pg15": 15}
FIRST = "000000010000000000000003"


def walg_archive(name: str) -> WalArchive:
    return open_archive({"WALG_FILE_PREFIX": str(WALG / name)})


@pytest.fixture(scope="module")
def segment(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A segment that PostgreSQL wrote."""
    file = tmp_path_factory.mktemp("pg_wal") / FIRST
    walg_archive("lz4-chain-pg17").fetch(FIRST, file)
    return file


@pytest.mark.parametrize(("name", "major"), ARCHIVES.items())
def test_each_file_that_walg_archived_can_be_fetched(name: str, major: int, tmp_path: Path) -> None:
    archive = walg_archive(name)
    files = list(archive.names())
    segments = [Segment.parse(file) for file in files if is_segment(file)]
    sentinel = next((WALG / name / "basebackups_005").glob("*_sentinel.json"))
    identifier = json.loads(sentinel.read_text())["SystemIdentifier"]
    for file in files:
        archive.fetch(file, tmp_path / file)
    for number in segments:
        content = (tmp_path / str(number)).read_bytes()
        assert len(content) == SEGMENT_SIZE
        assert system_identifier(content) == identifier
    # pg_waldump verifies the checksum of each record.
    waldump = [binaries(major) / "bin" / "pg_waldump", "--quiet", "-p", tmp_path]
    of_first_timeline = [str(number) for number in segments if number.timeline == 1]
    judged = subprocess.run([*waldump, of_first_timeline[0], of_first_timeline[-1]], capture_output=True, check=False)
    assert (judged.returncode, judged.stderr) == (0, b"")


@pytest.mark.parametrize("method", METHODS)
def test_a_fetched_segment_is_unchanged(method: str, variables: dict[str, str], segment: Path, tmp_path: Path) -> None:
    archive = open_archive({**variables, "WALG_COMPRESSION_METHOD": method})
    archive.push(segment)
    assert list(archive.names()) == [FIRST]
    open_archive(variables).fetch(FIRST, tmp_path / "RECOVERYXLOG")
    assert (tmp_path / "RECOVERYXLOG").read_bytes() == segment.read_bytes()


def test_a_file_may_be_archived_again(variables: dict[str, str], segment: Path) -> None:
    archive = open_archive(variables)
    archive.push(segment)
    archive.push(segment)


def test_two_clusters_in_one_place_overwrite_nothing(variables: dict[str, str], segment: Path, tmp_path: Path) -> None:
    archive = open_archive(variables)
    archive.push(segment)
    other = tmp_path / FIRST
    walg_archive("zstd-tablespace-pg18").fetch(FIRST, other)
    with pytest.raises(
        ForeignContent, match=r"belongs to the cluster with the system identifier \d+, this one has \d+"
    ):
        archive.push(other)
    archive.fetch(FIRST, tmp_path / "back")
    assert (tmp_path / "back").read_bytes() == segment.read_bytes()


def test_a_shorter_or_longer_file_counts_as_different_content(
    variables: dict[str, str], segment: Path, tmp_path: Path
) -> None:
    archive = open_archive(variables)
    archive.push(segment)
    for content in (segment.read_bytes()[:-8192], segment.read_bytes() + b"\0"):
        (tmp_path / FIRST).write_bytes(content)
        with pytest.raises(ForeignContent, match="another server that came from the same cluster"):
            archive.push(tmp_path / FIRST)


@pytest.mark.parametrize("step", [1, -1], ids=["the primary first", "the standby first"])
def test_the_pages_after_a_wal_switch_may_differ(variables, segment, tmp_path, step):
    """A standby whose stream broke after the switch has the pages of an earlier segment there."""
    content, earlier = segment.read_bytes(), tmp_path / "earlier"
    end = -(-len(content.rstrip(b"\0")) // PAGE) * PAGE
    walg_archive("lz4-chain-pg17").fetch(str(Segment.parse(FIRST).plus(-1)), earlier)
    reused = tmp_path / FIRST
    reused.write_bytes(content[:end] + (earlier.read_bytes()[:PAGE] * (SEGMENT_SIZE // PAGE))[end:])
    assert reused.read_bytes() != content
    archive = open_archive(variables)
    for file in [segment, reused][::step]:
        archive.push(file)

    with reused.open("r+b") as file:
        file.seek(end - 1)
        file.write(bytes([content[end - 1] ^ 1]))
    with pytest.raises(ForeignContent):
        archive.push(reused)


def test_an_archived_segment_that_ends_earlier_counts_as_different_content(variables, segment, tmp_path):
    archive, shorter = open_archive(variables), tmp_path / FIRST
    shorter.write_bytes(segment.read_bytes()[:64].ljust(SEGMENT_SIZE, b"\0"))
    archive.push(shorter)
    with pytest.raises(ForeignContent):
        archive.push(segment)


def test_of_two_partial_segments_the_first_one_stays(variables: dict[str, str], segment: Path, tmp_path: Path) -> None:
    """Two members were promoted in sequence, and the second did not know of the first."""
    archive, partial = open_archive(variables), tmp_path / f"{FIRST}.partial"
    for content in (segment.read_bytes(), bytes(SEGMENT_SIZE)):
        partial.write_bytes(content)
        archive.push(partial)
    archive.fetch(partial.name, tmp_path / "back")
    assert (tmp_path / "back").read_bytes() == segment.read_bytes()


def test_a_damaged_or_missing_file_is_never_put_in_place(store: Store, segment: Path, tmp_path: Path) -> None:
    archive = WalArchive(store, codec_of({}))
    archive.push(segment)
    name, target = f"{WAL_DIRECTORY}/{FIRST}.lz4", tmp_path / "RECOVERYXLOG"
    stored = b"".join(store.read(name))
    for damaged in (stored[:-20], stored[:9000] + b"!" + stored[9001:]):
        store.write(name, [damaged])
        with pytest.raises(Damaged, match=FIRST):
            archive.fetch(FIRST, target)
        with pytest.raises(ForeignContent):
            archive.push(segment)
    with pytest.raises(Missing):
        archive.fetch("000000010000000000000099", target)
    assert not list(tmp_path.glob("RECOVERYXLOG*"))


def test_only_wal_is_archived(variables: dict[str, str], tmp_path: Path) -> None:
    (tmp_path / "postgresql.conf").touch()
    with pytest.raises(ArchiveError, match=r"postgresql\.conf is not the name of a WAL file"):
        open_archive(variables).push(tmp_path / "postgresql.conf")
    assert list(open_store(variables).tree("")) == []
