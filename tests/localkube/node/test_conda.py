"""Programs of conda-forge: real packages, unpacked without conda."""

from __future__ import annotations

import io
import os
import re
import subprocess
import tarfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest

from localkube.node import conda, packages, wheels
from localkube.node.installation import PackageError
from tests.support.servers.postgresql_server import binaries

PUBLIC = "https://conda.anaconda.org/conda-forge"


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The environment of a user who has configured nothing."""
    monkeypatch.setenv("HOME", str(tmp_path))
    for name in ("CONDA_CHANNEL_ALIAS", "CONDARC", "MAMBARC"):
        monkeypatch.delenv(name, raising=False)
    return tmp_path


@pytest.fixture
def patchelf() -> conda.Program:
    program = conda.locked(packages.LOCK, "patchelf")
    if not program:
        pytest.skip("conda-forge has nothing for this kind of machine")
    return program


def test_programs_are_relocated() -> None:
    """The build prefix is replaced: a path that ends a text, and several within one."""
    place = binaries(18)
    if not place.name.startswith("18.") or "-" not in place.name:
        pytest.skip("conda-forge has nothing for this kind of machine")
    told = subprocess.run([place / "bin/pg_config"], capture_output=True, text=True, check=True).stdout
    assert f"\nSHAREDIR = {place}/share\n" in told
    assert re.search(rf"--with-system-tzdata={re.escape(str(place))}/+share/zoneinfo", told)
    assert "placehold" not in told
    assert "--with-icu" in told


@pytest.mark.parametrize("major", wheels.PINS)
def test_no_older_minor_version_is_taken(major: int) -> None:
    """Data written by the wheel's server is never opened by a version that lacks its fixes."""
    if program := conda.locked(packages.LOCK, f"postgresql {major}"):
        assert [*map(int, program.version.split("."))] >= [*map(int, wheels.PINS[major][0].split(".")[:2])]


def test_a_package_with_another_checksum_is_refused(patchelf: conda.Program, tmp_path: Path) -> None:
    changed = replace(patchelf, packages=dict.fromkeys(patchelf.packages, "0" * 64))
    with pytest.raises(PackageError, match=r"does not have the expected SHA-256"):
        conda.install(changed, tmp_path / "place")
    assert not (tmp_path / "place").exists()


def test_a_mirror_that_does_not_answer_is_named_without_its_password(
    patchelf: conda.Program, home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("CONDA_CHANNEL_ALIAS", "http://me:secret@127.0.0.1:1/token")
    with pytest.raises(PackageError, match=r"from 127\.0\.0\.1: ConnectionError\. To fix: ") as error:
        conda.install(patchelf, home / "place")
    assert "secret" not in str(error.value)
    assert "token" not in str(error.value)


@pytest.mark.parametrize(
    ("settings", "address"),
    [
        ("", PUBLIC),
        ("channels: [conda-forge]", PUBLIC),
        ("not: [yaml", PUBLIC),
        ("channel_alias: https://a.example/conda/", "https://a.example/conda/conda-forge"),
        ("custom_channels: {conda-forge: https://b.example}", "https://b.example/conda-forge"),
        ("mirrored_channels: {conda-forge: [https://c.example/forge]}", "https://c.example/forge"),
    ],
)
def test_the_channel_comes_from_the_conda_configuration(home: Path, settings: str, address: str) -> None:
    (home / ".condarc").write_text(settings)
    assert conda.address() == address


def test_the_environment_overrides_files(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (home / ".condarc").write_text("channel_alias: https://a.example")
    monkeypatch.setenv("CONDA_CHANNEL_ALIAS", "https://d.example/")
    assert conda.address() == "https://d.example/conda-forge"


def test_packages_that_share_directories_can_be_extracted_by_several_threads(tmp_path):
    def package(number):
        content = io.BytesIO()
        with tarfile.open(fileobj=content, mode="w") as archive:
            for directory in range(200):
                link = tarfile.TarInfo(f"{directory}/lib/{number}.so")
                link.type, link.linkname = tarfile.SYMTYPE, "library"
                archive.addfile(link)
        return content.getvalue()

    packages = [package(number) for number in range(16)]
    with ThreadPoolExecutor(len(packages)) as pool:
        list(pool.map(lambda content: conda._extract(content, tmp_path, ()), packages))
    assert sum(len(os.listdir(directory)) for directory in tmp_path.glob("*/lib")) == 200 * 16
