"""The source from which PgBouncer is downloaded."""

from __future__ import annotations

import platform
import shutil
from pathlib import Path

import pytest

from localkube.node import pgbouncer


@pytest.mark.skipif(not shutil.which("apt-get"), reason="needs apt-get")
def test_the_mirror_is_found_before_the_first_apt_update(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "machine.list").write_text("deb file:/mirror bookworm main\n")
    (tmp_path / "apt.conf").write_text(
        f'Dir::Etc::sourcelist "{tmp_path}/machine.list";\n'
        'Dir::Etc::sourceparts "/dev/null";\n'
        f'Dir::State::lists "{tmp_path}";\n'
        f'Dir::Cache "{tmp_path}";\n'
    )
    monkeypatch.setenv("APT_CONFIG", str(tmp_path / "apt.conf"))
    debian_12 = {"ID": "debian", "VERSION_ID": "12", "VERSION_CODENAME": "bookworm"}
    monkeypatch.setattr(platform, "freedesktop_os_release", lambda: debian_12)

    sources = Path(pgbouncer._sources(tmp_path)["Dir::Etc::sourcelist"])

    assert sources.read_text().endswith(" file:/mirror/ trixie main\n")
