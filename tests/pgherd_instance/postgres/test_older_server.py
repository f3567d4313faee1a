"""Data that a server with column versions has written meets the pinned build, which predates them."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from pgherd.postgres.needs import read_needs
from pgherd_instance.postgres import older_server, written_by
from pgherd_instance.postgres.older_server import OlderServer, has_column_versions
from pgherd_instance.system.volume import WRITTEN_BY, VolumeLayout
from pgjobs.image_needs import Needs
from pgjobs.older_servers import OVERRIDE
from pgjobs.server_versions import ServerVersion
from tests.pgherd_instance.image_checks import CURRENT, WITHOUT_PROGRAM, check
from tests.pgherd_instance.queries import rows
from tests.support.servers.postgresql_server import Server, current, pinned, running_server

pytestmark = pytest.mark.system

REFUSAL = (
    "PostgreSQL 15.20 has written the data, and the image has the earlier release 15.19, which would store composite "
    "values that newer servers cannot read. To fix: use an image with PostgreSQL 15.20 or later. To accept the damage, "
    "set PGHERD_ALLOW_OLDER_SERVER to 15.19 in spec.env"
)


def flushed(server: Server) -> Path:
    rows(server, "CHECKPOINT")
    return Path(str(rows(server, "SHOW data_directory")[0][0]))


@pytest.fixture(scope="module")
def newer() -> Iterator[Server]:
    with running_server(15, programs=current(15) / "bin") as server:
        rows(server, "CREATE TABLE orders (id int)")
        yield server


@pytest.mark.parametrize("major", [15, 18])
def test_only_a_real_column_version_is_found_in_the_files(major: int) -> None:
    with running_server(major, programs=pinned(major) / "bin") as server:
        rows(server, 'CREATE TABLE t ("pg_attver=1" int); ALTER TABLE t ALTER "pg_attver=1" SET (n_distinct = 1)')
        rows(server, "ALTER TABLE t ADD b text DEFAULT 'pg_attver=1'; ALTER TABLE t ALTER b SET (n_distinct = 1)")
        rows(server, "VACUUM FULL pg_attribute")
        assert not has_column_versions(flushed(server))
        assert asyncio.run(read_needs(server.address())).writer is None
        rows(server, "UPDATE pg_attribute SET attoptions = '{pg_attver=7}' WHERE attname = 'pg_attver=1'")
        assert has_column_versions(flushed(server))


def test_data_without_a_record_is_asked(newer: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    data = flushed(newer)
    older_server.check_data(current(15) / "bin", data)
    monkeypatch.setenv(OVERRIDE, "15.18")
    with pytest.raises(OlderServer, match=re.escape(REFUSAL)):
        older_server.check_data(pinned(15) / "bin", data)
    monkeypatch.setenv(OVERRIDE, "15.19")
    older_server.check_data(pinned(15) / "bin", data)


def test_a_member_restarts_until_it_has_had_a_newer_server(tmp_path: Path) -> None:
    layout = VolumeLayout(tmp_path / "data")
    layout.data.mkdir()
    (layout.data / "PG_VERSION").write_text("15\n")
    (layout.data / WRITTEN_BY).write_text("damaged")
    older_server.check_start(pinned(15) / "bin", layout)
    for version in ("15.20", "15.19", "18.6"):
        written_by.raise_to(layout.data, ServerVersion.parse(version))
    older_server.check_start(pinned(15) / "bin", layout)
    older_server.check_start(current(15) / "bin", layout)
    with pytest.raises(OlderServer, match=re.escape(REFUSAL)):
        older_server.check_start(pinned(15) / "bin", layout)


def test_a_standby_cluster_of_an_earlier_release_keeps_replaying(tmp_path: Path) -> None:
    layout, programs = VolumeLayout(tmp_path / "data"), pinned(15) / "bin"
    layout.data.mkdir()
    (layout.data / "PG_VERSION").write_text("15\n")
    written_by.raise_to(layout.data, ServerVersion(15, 20))
    with pytest.raises(OlderServer):
        older_server.check_start(programs, layout, in_standby_cluster=True)
    (layout.data / "standby.signal").touch()
    with pytest.raises(OlderServer):
        older_server.check_start(programs, layout)
    older_server.check_start(programs, layout, in_standby_cluster=True)


@pytest.mark.parametrize("kind", [CURRENT, WITHOUT_PROGRAM])
def test_the_check_refuses_any_kind_of_older_image(newer: Server, kind: str) -> None:
    needs = asyncio.run(read_needs(newer.address()))
    assert check(pinned(15), 15, needs, kind) == (1, REFUSAL)
    status, message = check(pinned(15), 15, needs, kind, store={OVERRIDE: "15.19"})
    assert (status, message.partition(";")[0]) == (0, REFUSAL.partition(", which")[0])


def test_a_harmless_step_back_is_named() -> None:
    writer = ServerVersion(15, 100)
    note = older_server.check_writer(current(15) / "bin", writer)
    assert note.startswith("PostgreSQL 15.100 has written the data, and the image has the earlier release 15.")
    assert check(current(15), 15, Needs(writer=writer)) == (0, note)
    _, message = check(pinned(15), 15, Needs(writer=ServerVersion(15, 19)), WITHOUT_PROGRAM)
    assert message.startswith("the image has no check program")
