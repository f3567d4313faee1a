"""A database with TimescaleDB survives an image that has another version of its library."""

from __future__ import annotations

import asyncio
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest

from pgherd.postgres.needs import read_needs
from pgherd_instance.config.extension_images import Extension
from pgherd_instance.jobs.bootstrap import post_init
from pgherd_instance.postgres.extended_installation import add_extensions
from pgherd_instance.system.paths import Paths
from tests.pgherd_instance.image_checks import check
from tests.pgherd_instance.queries import conninfo, rows
from tests.support.servers.postgresql_server import Server, running_server
from tests.support.servers.timescale import CURRENT, MAJOR, PREVIOUS, without_timescale, write_timescale

pytestmark = pytest.mark.long

VERSION = "SELECT extversion FROM pg_extension WHERE extname = 'timescaledb'"
TABLE = "CREATE TABLE t (at timestamptz NOT NULL); SELECT create_hypertable('t', 'at'); INSERT INTO t VALUES (now())"


@pytest.fixture
def root() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="timescale-") as name:
        Path(name).chmod(0o755)
        (Path(name) / "usr/lib/postgresql").mkdir(parents=True)
        (Path(name) / f"usr/lib/postgresql/{MAJOR}").symlink_to(without_timescale())
        yield Path(name)


def install(root: Path, *versions: str) -> Path:
    """Replace the installation, as a new image does. Return its programs."""
    paths = Paths(root=root)
    shutil.rmtree(root / "opt", ignore_errors=True)
    add_extensions([Extension("timescaledb", "", (), write_timescale(root / "opt/image", *versions))], paths)
    return paths.bin_dir(str(MAJOR))


@pytest.fixture
def server(root: Path) -> Iterator[Server]:
    """A server with a hypertable of the previous version in the databases postgres and shop."""
    settings = {"shared_preload_libraries": "timescaledb", "timescaledb.max_background_workers": "0"}
    with running_server(MAJOR, settings, programs=install(root, PREVIOUS)) as server:
        rows(server, "CREATE DATABASE shop")
        for database in ("postgres", "shop"):
            rows(server, "CREATE EXTENSION timescaledb", database)
            rows(server, TABLE, database)
        yield server


@pytest.mark.parametrize("kept", [(), (PREVIOUS,)], ids=["previous library gone", "previous library kept"])
def test_post_init_updates_it_before_anything_loads_it(root: Path, server: Server, kept: tuple[str, ...]) -> None:
    install(root, *kept, CURRENT)
    if not kept:
        with pytest.raises(psycopg.Error, match=f"timescaledb-{PREVIOUS}"):
            rows(server, "SELECT 1", "shop")
    post_init.run("people", conninfo(server))
    for database in ("postgres", "shop"):
        assert rows(server, VERSION, database) == [(CURRENT,)]
        assert rows(server, "SELECT count(*) FROM t", database) == [(1,)]


def test_a_database_that_cannot_be_updated_is_named_and_stops_no_other(root: Path, server: Server) -> None:
    rows(server, "CREATE DATABASE plain")
    install(root, CURRENT)
    next(Paths(root=root).combined.rglob(f"timescaledb--{PREVIOUS}--*")).unlink()
    missing = post_init.run("people", conninfo(server))
    assert missing == {database: [f"library timescaledb-{PREVIOUS}"] for database in ("postgres", "shop")}
    assert rows(server, "SELECT to_regclass('metric_helpers.table_bloat') IS NOT NULL", "plain") == [(True,)]


def test_an_image_passes_only_with_the_library_that_the_data_has(root: Path, server: Server) -> None:
    needs = asyncio.run(read_needs(server.address()))
    assert check(install(root, PREVIOUS, CURRENT).parent, MAJOR, needs) == (0, "")
    without = install(root, CURRENT).parent
    reason = f"database postgres needs the library timescaledb-{PREVIOUS}, which the image lacks"
    assert check(without, MAJOR, needs) == (1, reason)
    already_missing = asyncio.run(read_needs(server.address()))
    assert (already_missing.unchecked, check(without, MAJOR, already_missing)) == ((), (0, reason))
