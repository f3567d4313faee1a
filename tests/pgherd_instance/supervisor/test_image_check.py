"""The needs of a real server's data are read, and the command of the check's pod tries them with another image."""

from __future__ import annotations

import asyncio
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from pgherd.postgres.needs import OF_THE_IMAGE, read_needs
from pgherd_instance.config.extension_images import Extension
from pgherd_instance.jobs.bootstrap import post_init
from pgherd_instance.postgres.extended_installation import add_extensions
from pgherd_instance.system.paths import Paths
from pgjobs.image_needs import Need, Needs
from tests.pgherd_instance.image_checks import CURRENT, WITHOUT_PROGRAM, check
from tests.pgherd_instance.queries import rows
from tests.support.servers.extension_images import NAME, write_image
from tests.support.servers.postgresql_server import Server, binaries, running_server

pytestmark = pytest.mark.system


@pytest.fixture(scope="module")
def extended() -> Iterator[Path]:
    """An installation of PostgreSQL 18 with one more extension."""
    with tempfile.TemporaryDirectory(prefix="image-") as name:
        root = Path(name)
        root.chmod(0o755)
        (root / "usr/lib/postgresql").mkdir(parents=True)
        (root / "usr/lib/postgresql/18").symlink_to(binaries(18))
        add_extensions([Extension(NAME, "", (), write_image(root / "image", 18))], Paths(root=root))
        yield Paths(root=root).bin_dir("18").parent


@pytest.fixture(scope="module")
def server(extended: Path) -> Iterator[Server]:
    with running_server(18, {"shared_preload_libraries": "auto_explain"}, programs=extended / "bin") as server:
        rows(server, "CREATE DATABASE shop")
        rows(server, f"CREATE EXTENSION {NAME}; CREATE EXTENSION file_fdw; CREATE EXTENSION intagg", "shop")
        yield server


@pytest.fixture(scope="module")
def needs(server: Server) -> Needs:
    return asyncio.run(read_needs(server.address()))


def test_only_what_queries_need_is_required(needs: Needs) -> None:
    inside = {(need.kind, need.name): need.optional for need in needs.entries if need.user == "database shop"}
    assert inside == {
        ("extension", NAME): False,
        ("library", NAME): False,
        ("extension", "file_fdw"): True,
        ("extension", "intagg"): True,
    }
    assert "auto_explain" not in {need.name for need in needs.entries}, "the image chose to preload it"
    assert OF_THE_IMAGE == post_init.CREATED_HERE


def test_what_cannot_be_read_or_tried_is_reported(server: Server) -> None:
    rows(server, "CREATE DATABASE closed")
    rows(server, "ALTER DATABASE closed SET session_preload_libraries = '/mnt/own.so'")
    found = asyncio.run(read_needs(server.address()))
    rows(server, "DROP DATABASE closed")
    unread, elsewhere = found.unchecked
    assert unread.startswith("database closed was not read")
    assert elsewhere.endswith("of database closed needs the library /mnt/own, which is not part of the image")
    assert NAME in {need.name for need in found.entries}


def test_an_image_with_everything_passes_and_names_what_is_optional(extended: Path, needs: Needs) -> None:
    more = replace(needs, entries=(*needs.entries, Need("extension", "pg_auth_mon", "database a", "1.1", True)))
    assert check(extended, 18, more) == (0, "database a needs the extension pg_auth_mon 1.1, which the image lacks")
    status, message = check(extended, 18, more, WITHOUT_PROGRAM)
    assert (status, message.partition(",")[0]) == (0, "the image has no check program")


@pytest.mark.parametrize("kind", [CURRENT, WITHOUT_PROGRAM])
def test_an_image_without_an_extension_of_the_data_is_refused(needs: Needs, kind: str) -> None:
    status, message = check(binaries(18), 18, needs, kind)
    assert status == 1
    assert f"database shop needs the extension {NAME} 1.4" in message
    assert f"database shop needs the library {NAME}" in message


@pytest.mark.parametrize("kind", [CURRENT, WITHOUT_PROGRAM])
def test_an_image_without_the_major_version_is_refused(kind: str) -> None:
    status, message = check(binaries(18), 18, Needs(), kind, version=14)
    assert (status, message.partition(",")[0]) == (1, "the image has no PostgreSQL 14")


def test_a_newer_extension_version_and_a_missing_locale_are_refused() -> None:
    entries = (Need("extension", "seg", "database a", "9.9"), Need("locale", "xx_XX.UTF-8", "database b"))
    assert check(binaries(18), 18, Needs((*entries, Need("collation provider", "icu", "database c")))) == (
        1,
        "database a needs the extension seg 9.9, but the image has 1.4 and no update from 9.9; "
        "database b needs the locale xx_XX.UTF-8, which the image lacks",
    )


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ({"store": {"ZOOKEEPER_HOSTS": "127.0.0.1:1"}}, "Patroni's DCS zookeeper: this image has no client for it"),
        ({"pam_configuration": "wrong"}, "PAM_OAUTH2: needs an https URL"),
    ],
)
def test_the_startup_code_judges_the_options(options: dict[str, Any], reason: str) -> None:
    status, message = check(binaries(18), 18, Needs(), **options)
    assert (status, message[: len(reason)]) == (1, reason)


def test_an_image_that_cannot_copy_the_archive_is_refused() -> None:
    with_copy = {"COPY_WAL_BUCKET_SCOPE_SUFFIX": "/uid"}
    refusal = (1, "the image does not support spec.backup.copy")
    assert check(binaries(18), 18, Needs(), WITHOUT_PROGRAM, store=with_copy) == refusal
    assert check(binaries(18), 18, Needs(), store=with_copy) == (0, "")
