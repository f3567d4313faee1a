"""pgvector and PostGIS in the PostgreSQL of ``pgherd up``."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import psycopg
import pytest

from localkube.node import extensions, packages
from localkube.node.installation import PackageError, install_once
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, package_cache, running_server

NEWEST = max(packages.MAJORS)
ANSWERS = {
    "'[0,0]'::vector <-> '[3,4]'": 5,
    # They need GEOS, the database of PROJ, and GDAL.
    "ST_Area(ST_Intersection(ST_MakeEnvelope(0, 0, 4, 4), ST_MakeEnvelope(2, 2, 6, 6)))": 4,
    "round(ST_X(ST_Transform(ST_Point(9, 50, 4326), 25832)))": 500_000,
    "ST_Width(ST_AsRaster(ST_MakeEnvelope(0, 0, 4, 4), 8, 8))": 8,
}

pytestmark = pytest.mark.skipif(NEWEST in packages.from_wheels(), reason="conda-forge has nothing for this machine")


@pytest.mark.system
def test_a_running_server_of_the_newest_version_gets_them() -> None:
    with running_server(NEWEST) as server:
        packages.ensure_extension("postgis", NEWEST, package_cache())
        login = {"user": "postgres", "password": SUPERUSER_PASSWORD.reveal()}
        with psycopg.connect(host=server.host, port=server.port, **login) as session:
            session.execute("CREATE EXTENSION vector; CREATE EXTENSION postgis_raster CASCADE")
            assert {text: session.execute(f"SELECT {text}").fetchone()[0] for text in ANSWERS} == ANSWERS
    assert packages.missing_extensions(NEWEST, package_cache()) == []


@pytest.mark.system
def test_a_failed_download_adds_nothing(tmp_path: Path) -> None:
    pinned = extensions.pinned(packages.LOCK, NEWEST)
    damaged = {**pinned["vector"].packages, min(pinned["postgis"].packages): "0" * 64}
    server = tmp_path / "server"
    server.mkdir()
    with pytest.raises(PackageError, match="SHA-256"):
        extensions.add("vector", replace(pinned["vector"], packages=damaged), server, server)
    assert list(server.iterdir()) == []


def test_the_files_of_a_killed_download_are_removed(tmp_path: Path) -> None:
    (tmp_path / ".server.unfinished/half").mkdir(parents=True)
    install_once(tmp_path / "server", lambda tree: (tree / "whole").touch())
    assert {path.name for path in tmp_path.rglob("*")} == {".server.lock", "server", "whole"}
