"""Client-side encryption round trips. Debian's gpg reads our output and writes our input."""

from __future__ import annotations

import base64
import random
import shutil
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pgarchive.archive import open_archive, read_contents
from pgarchive.backup import backup
from pgarchive.codec import tar
from pgarchive.codec.codec import codec_of
from pgarchive.codec.compression import METHODS
from pgarchive.codec.encryption import HEAD, MESSAGE, Libsodium
from pgarchive.errors import ConfigurationError, Damaged, ForeignContent
from pgarchive.store import open_store
from pgarchive.survey import first_failing
from tests.pgarchive.databases import source
from tests.pgarchive.keyrings import encrypt_like_walg, gpg, keyring, secret_key
from tests.pgarchive.timelines import full_backup
from tests.support.host.tools import require

SODIUM = {"WALG_LIBSODIUM_KEY": "a password that is long enough, and more"}
OTHER = {"WALG_LIBSODIUM_KEY": "another password of many letters"}
CONTENT = [b"The quick brown fox. " * 999, b"", b"jumps", bytes(100_000)]


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    with keyring(tmp_path_factory.mktemp("gpg")) as home:
        yield home


@pytest.fixture(params=["libsodium", "pgp"])
def keys(request: pytest.FixtureRequest) -> dict[str, str]:
    if request.param == "libsodium":
        return SODIUM
    return secret_key(request.getfixturevalue("home"))


def test_encrypted_data_can_be_read_only_with_the_key(keys: dict[str, str]) -> None:
    codec = codec_of(keys)
    stored = b"".join(codec.encode(CONTENT))
    assert b"".join(codec.decode("part.lz4", [stored[:10], stored[10:]])) == b"".join(CONTENT)
    with pytest.raises(Damaged):
        list(codec_of({}).decode("part.lz4", [stored]))
    with pytest.raises(Damaged, match="part"):
        list(codec_of(OTHER).decode("part.lz4", [stored]))


def test_a_truncated_or_changed_stream_is_an_error(keys: dict[str, str]) -> None:
    codec = codec_of({**keys, "WALG_COMPRESSION_METHOD": "none"})
    stored = b"".join(codec.encode(CONTENT))
    # The ciphertext is random, so a fixed replacement would equal the original byte in one of 256 runs.
    changed = stored[:500] + bytes([stored[500] ^ 1]) + stored[501:]
    for damaged in (b"", stored[:5], stored[: len(stored) // 2], stored[:-1], changed):
        with pytest.raises(Damaged, match="part"):
            list(codec.decode("part", [damaged]))


def test_an_error_in_the_source_stream_reaches_the_caller(keys: dict[str, str]) -> None:
    with pytest.raises(ZeroDivisionError):
        list(codec_of(keys).encode(bytes(1 // (3 - number)) for number in range(4)))


def test_gpg_and_pgarchive_read_each_others_output(home: Path) -> None:
    key = gpg(home, "--armor", "--export-secret-keys").decode()
    codec = codec_of({"WALG_PGP_KEY": key, "WALG_PGP_KEY_PASSPHRASE": "pass phrase", "WALG_COMPRESSION_METHOD": "none"})
    assert gpg(home, "--decrypt", content=b"".join(codec.encode(CONTENT))) == b"".join(CONTENT)
    written = gpg(home, "--trust-model", "always", "-r", "backup@example.org", "--encrypt", content=b"by gpg")
    assert b"".join(codec.decode("part", [written])) == b"by gpg"


@pytest.mark.parametrize("method", ["lz4", "brotli"])
@pytest.mark.parametrize("size", [100, 3000, 300_000])
def test_content_that_walg_marks_as_text_keeps_its_carriage_returns(home: Path, method: str, size: int) -> None:
    content = random.Random(0).randbytes(size) + b"\r\n\r"
    plain = codec_of({"WALG_COMPRESSION_METHOD": method})
    name, compressed = f"part{plain.suffix}", b"".join(plain.encode([content]))
    stored = encrypt_like_walg(home, compressed)
    assert gpg(home, "--decrypt", content=stored) == compressed.replace(b"\r", b"") != compressed
    assert b"".join(codec_of(secret_key(home)).decode(name, [stored])) == content


@pytest.mark.parametrize("options", ["zip", "zlib", "bzip2", "none --sign", "zlib --sign"])
def test_a_message_that_gpg_has_compressed_or_signed_is_read(home: Path, options: str) -> None:
    content = b"".join(CONTENT) * 30
    written = gpg(home, "-r", "backup@example.org", "--compress-algo", *options.split(), "--encrypt", content=content)
    codec = codec_of(secret_key(home))
    assert b"".join(codec.decode("part", [written])) == content
    with pytest.raises(Damaged):
        list(codec.decode("part", [written[:-1] + bytes([written[-1] ^ 1])]))


@pytest.mark.parametrize("length", [0, 1, MESSAGE - 1, MESSAGE, MESSAGE + 1, 3 * MESSAGE])
def test_only_the_last_message_of_libsodium_is_short_and_final(length: int) -> None:
    """The header has 24 bytes, and each message adds 17. Even empty content has one message."""
    stored = b"".join(Libsodium(bytes(32)).encrypt([bytes(length)]))
    assert len(stored) == 24 + length + 17 * max(1, -(-length // MESSAGE))
    assert b"".join(Libsodium(bytes(32)).decrypt([stored])) == bytes(length)


def test_libsodium_keys_are_truncated_padded_or_decoded() -> None:
    raw = bytes(range(32))
    stored = b"".join(codec_of({"WALG_LIBSODIUM_KEY": raw.hex(), "WALG_LIBSODIUM_KEY_TRANSFORM": "hex"}).encode([b"1"]))
    in_base64 = {"WALG_LIBSODIUM_KEY": base64.b64encode(raw).decode(), "WALG_LIBSODIUM_KEY_TRANSFORM": "base64"}
    assert b"".join(codec_of(in_base64).decode("part.lz4", [stored])) == b"1"
    text = "just as many as are needed"
    assert b"".join(
        Libsodium(text.encode().ljust(32, b"\0")).decrypt(codec_of({"WALG_LIBSODIUM_KEY": text}).encode([]))
    )


def test_a_key_that_cannot_be_used_is_named_and_not_shown() -> None:
    for variables in (
        {"WALG_LIBSODIUM_KEY": "short"},
        {"WALG_LIBSODIUM_KEY": "zz", "WALG_LIBSODIUM_KEY_TRANSFORM": "hex"},
    ):
        with pytest.raises(ConfigurationError, match="WALG_LIBSODIUM_KEY is") as raised:
            codec_of(variables)
        assert variables["WALG_LIBSODIUM_KEY"] not in str(raised.value).split()


def test_a_pgp_key_that_cannot_be_read_is_named() -> None:
    require("gpg")
    with pytest.raises(ConfigurationError, match="WALG_PGP_KEY cannot be read by gpg"):
        codec_of({"WALG_PGP_KEY": "no key"})


def test_an_expired_pgp_key_still_encrypts_and_a_revoked_one_is_named(tmp_path_factory: pytest.TempPathFactory) -> None:
    with keyring(tmp_path_factory.mktemp("old"), created="20240101T000000", lifetime="2y") as old:
        variables = secret_key(old)
        (certificate,) = (old / "openpgp-revocs.d").iterdir()
        gpg(old, "--import", content=certificate.read_bytes().replace(b":-----BEGIN", b"-----BEGIN"))
        revoked = codec_of({"WALG_PGP_KEY": gpg(old, "--armor", "--export").decode()})
    codec = codec_of(variables)
    assert codec.key_expires == datetime(2025, 12, 31, tzinfo=UTC)
    assert b"".join(codec.decode("name.lz4", codec.encode([b"content"]))) == b"content"
    with pytest.raises(ConfigurationError, match="WALG_PGP_KEY is revoked"):
        b"".join(revoked.encode([b"content"]))


def test_a_key_without_an_end_never_expires(keys: dict[str, str]) -> None:
    assert codec_of(keys).key_expires is None


def test_encryption_is_switched_on_in_an_archive_that_is_in_use(tmp_path: Path) -> None:
    """Existing objects are readable only without the key. New backups and WAL are still archived."""
    shutil.copytree(Path(__file__).parents[1] / "walg" / "lz4-chain-pg17", tmp_path / "archive")
    clear = {"WALG_FILE_PREFIX": str(tmp_path / "archive")}
    archive = open_archive({**clear, **SODIUM})
    assert read_contents(archive).newest_timeline.ancestors
    open_store(clear).write("wal_005/00000003.history.lz4", codec_of(OTHER).encode([b"2\t0/9000000\tx"]))
    assert read_contents(archive).newest_timeline.number == 2
    segment = tmp_path / "000000010000000000000005"
    open_archive(clear).wal.fetch(segment.name, segment)
    archive.wal.push(segment)
    segment.write_bytes(bytes(16 << 20))
    with pytest.raises(ForeignContent):
        archive.wal.push(segment)


def test_an_increment_needs_a_parent_with_the_same_key(tmp_path: Path, home: Path) -> None:
    """Otherwise no setting could restore the chain."""
    public = {"WALG_PGP_KEY": gpg(home, "--armor", "--export").decode()}
    parent = full_backup(1)
    for keys, fitting in (({}, [{}]), (SODIUM, [SODIUM]), (OTHER, [OTHER]), (public, [public])):
        archive = open_archive({"WALG_FILE_PREFIX": str(tmp_path), **keys})
        content = archive.codec.encode([tar.small_file("/backup_label", b"?"), tar.END])
        archive.store.write(f"basebackups_005/{parent.name}/tar_partitions/backup_label.tar.lz4", content)
        for others in ({}, SODIUM, OTHER, public):
            later = open_archive({"WALG_FILE_PREFIX": str(tmp_path), **others})
            # With a public key alone the earlier key cannot be identified.
            if others != public or keys in ({}, public):
                assert (not backup.obstacle_to_increment(later, (parent,), parent)) == (others in fitting), (
                    keys,
                    others,
                )


@pytest.mark.cluster
@pytest.mark.usefixtures("current_17")
def test_no_chain_is_partly_encrypted() -> None:
    with source(17) as original:
        database = original.database
        with database.running(**original.archiving, summarize_wal="on"):
            parents = []
            for keys in ({}, SODIUM, SODIUM):
                archive = open_archive({"WALG_FILE_PREFIX": str(original.root), **keys})
                parents.append(backup.back_up(archive, database.data, database.conninfo, backup.Policy()).parent)
    assert [parent is not None for parent in parents] == [False, False, True]


@pytest.mark.parametrize("method", ["lz4", "brotli", "none"])
def test_an_earlier_key_reads_and_never_writes(keys: dict[str, str], method: str) -> None:
    old = codec_of({**keys, "WALG_COMPRESSION_METHOD": method})
    name, stored = f"part{old.suffix}", b"".join(old.encode(CONTENT))
    earlier = dict(zip(("PGARCHIVE_EARLIER_KEY_1", "PGARCHIVE_EARLIER_KEY_1_PASSPHRASE"), keys.values(), strict=False))
    for present in (OTHER, {}):
        codec = codec_of({**present, **earlier, "PGARCHIVE_EARLIER_KEY_0": "invalid"})
        assert b"".join(codec.decode(name, [stored])) == b"".join(CONTENT)
        assert codec.key_of(name, stored[:HEAD]) == old.fingerprint != codec.fingerprint
        assert b"".join(codec_of(present).decode("new.lz4", codec.encode([b"new"]))) == b"new"
        with pytest.raises(Damaged, match=f"encrypted with the key {old.fingerprint}.*PGARCHIVE_EARLIER_KEY"):
            codec_of(present).key_of(name, stored[:HEAD], old.fingerprint)


def test_an_earlier_key_needs_no_transform() -> None:
    for transform, key in (("hex", bytes(range(32)).hex()), ("base64", base64.b64encode(bytes(range(32))).decode())):
        stored = codec_of({"WALG_LIBSODIUM_KEY": key, "WALG_LIBSODIUM_KEY_TRANSFORM": transform}).encode([b"1"])
        assert b"".join(codec_of({"PGARCHIVE_EARLIER_KEY_1": key}).decode("part.lz4", stored)) == b"1"


@pytest.mark.parametrize("method", METHODS)
def test_with_a_key_unencrypted_objects_are_read_only_on_request(method: str) -> None:
    plain = codec_of({"WALG_COMPRESSION_METHOD": method})
    name, content = f"part{plain.suffix}", tar.small_file("noise", random.Random(0).randbytes(100_000))
    with pytest.raises(Damaged, match="PGARCHIVE_EARLIER_KEY_0=none"):
        list(codec_of(SODIUM).decode(name, plain.encode([content])))
    allowing = codec_of({**SODIUM, "PGARCHIVE_EARLIER_KEY_0": "none"})
    assert b"".join(allowing.decode(name, plain.encode([content]))) == content


@given(st.integers(1, 10**6), st.integers(0, 10**6))
def test_a_change_of_the_key_is_found_with_few_reads(count: int, change: int) -> None:
    reads: list[int] = []
    found = first_failing(range(count), lambda number: reads.append(number) or number >= change)
    assert found == (change if change < count else None)
    assert len(reads) < 30
