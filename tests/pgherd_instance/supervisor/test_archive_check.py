"""The check of an image reads an archive that WAL-G has written, also one that it has encrypted with OpenPGP."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from pgherd_instance.config.environment import parse
from pgherd_instance.supervisor.image_check import check_archive
from pgherd_instance.system.errors import InstanceError
from pgjobs.image_needs import ARCHIVE_VARIABLE, ArchiveTrial, Needs
from tests.pgarchive import keyrings
from tests.pgherd_instance.image_checks import image, run_check
from tests.support.servers.postgresql_server import binaries

OF_WALG = Path(keyrings.__file__).parent / "walg/lz4-chain-pg17"
PART = "basebackups_005/base_000000010000000000000004_D_000000010000000000000002/tar_partitions/part_001.tar.lz4"
SEGMENT = "wal_005/000000010000000000000004.lz4"
KEY = {"WALG_LIBSODIUM_KEY": "a key that has not encrypted this archive"}


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    with keyrings.keyring(tmp_path_factory.mktemp("gpg")) as home:
        yield home


@pytest.fixture
def archive(tmp_path: Path) -> Path:
    return shutil.copytree(OF_WALG, tmp_path / "archive")


def check(archive: Path, trial: ArchiveTrial = ArchiveTrial.JUDGE, **more: str) -> list[str]:
    variables = {"HOSTNAME": "check", "POD_IP": "127.0.0.1", "WALG_FILE_PREFIX": str(archive), ARCHIVE_VARIABLE: trial}
    return check_archive(parse(variables | more), "17")


def lose_a_byte(file: Path) -> None:
    """Damage the file as a reader would that takes it for text. The idle WAL has no carriage return to lose."""
    content = file.read_bytes()
    at = content.find(b"\r") if b"\r" in content else len(content) // 2
    file.write_bytes(content[:at] + content[at + 1 :])


def test_an_encrypted_archive_of_walg_passes_and_is_not_changed(archive: Path, home: Path) -> None:
    for name in (PART, SEGMENT):
        (archive / name).write_bytes(keyrings.encrypt_like_walg(home, (archive / name).read_bytes()))
    before = {path: path.stat().st_mtime_ns for path in archive.rglob("*")}
    assert check(archive, **keyrings.secret_key(home)) == []
    assert {path: path.stat().st_mtime_ns for path in archive.rglob("*")} == before
    (warning,) = check(archive, WALG_PGP_KEY=keyrings.gpg(home, "--armor", "--export").decode())
    assert warning == "the archive was not read: the cluster has only the public half of its key"


@pytest.mark.parametrize("name", [PART, SEGMENT])
def test_content_that_the_image_cannot_decode_is_a_refusal(archive: Path, name: str) -> None:
    lose_a_byte(archive / name)
    with pytest.raises(InstanceError, match=f"the image cannot read the archive: {name}"):
        check(archive)
    (warning,) = check(archive, ArchiveTrial.REPORT)
    assert name in warning


def test_without_a_backup_the_wal_is_read(archive: Path) -> None:
    shutil.rmtree(archive / "basebackups_005")
    assert check(archive) == []
    with pytest.raises(InstanceError, match=r"000000010000000000000002\.lz4: not encrypted"):
        check(archive, **KEY)
    shutil.rmtree(archive / "wal_005")
    assert check(archive, **KEY) == []


def test_a_kind_of_store_that_the_image_lacks_is_a_refusal(archive: Path) -> None:
    with pytest.raises(InstanceError, match="cannot read the archive: WALG_SWIFT_PREFIX"):
        check(archive, WALG_SWIFT_PREFIX="swift://backups/shop")


def test_what_was_not_read_is_a_warning_unless_a_result_is_required(archive: Path) -> None:
    (archive / SEGMENT).unlink()
    for place in (archive, archive / "not-mounted"):
        (warning,) = check(place)
        assert warning.startswith("the archive was not read: ")
        with pytest.raises(InstanceError, match="the archive was not read"):
            check(place, ArchiveTrial.REQUIRE)


@pytest.mark.system
def test_the_command_of_the_pod_reads_the_archive() -> None:
    with image(binaries(18), 18) as root:
        archive = shutil.copytree(OF_WALG, root / "archive")
        lose_a_byte(archive / SEGMENT)
        needs = Needs(archive=ArchiveTrial.JUDGE)
        status, message = run_check(root, 18, needs, store={"WALG_FILE_PREFIX": str(archive)})
    assert (status, message.partition(".lz4")[0]) == (1, f"the image cannot read the archive: {SEGMENT[:-4]}")
