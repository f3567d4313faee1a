"""Targets that cannot do all that the source needs: a broken extension, and the oldest versions."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from pgherd_instance.jobs.transfer.check import preflight
from tests.pgherd_instance.jobs.transfer.servers import LOGICAL, Move, Shop, cluster, managed, new_shop, run, traces
from tests.support.servers.postgresql_server import Server, binaries, running_server

pytestmark = pytest.mark.system


def test_an_extension_whose_library_cannot_be_loaded_is_an_obstacle(directory: Path) -> None:
    """The target lists the extension as available."""
    programs = shutil.copytree(binaries(15), directory / "postgresql", symlinks=True)
    (programs / "lib/seg.so").write_text("not a library")
    with managed(15) as service, running_server(15, LOGICAL, login="md5", programs=programs / "bin") as local:
        shop = new_shop(service)
        run(service, shop, "CREATE EXTENSION seg; CREATE EXTENSION earthdistance CASCADE")
        (obstacle,) = preflight.run(Move.of(local, service, directory, shop).transfer()).obstacles
        assert obstacle.startswith("this cluster cannot create the extension seg: could not load library")
        assert obstacle.endswith(f'in database {shop}: DROP EXTENSION "seg"')
        assert run(local, "postgres", "SELECT extname FROM pg_extension") == [("plpgsql",)]


@pytest.mark.long
@pytest.mark.parametrize("major", [12, 13])
def test_an_old_version_is_a_target_with_a_way_back(directory: Path, major: int) -> None:
    with managed(major) as service, cluster(major) as local:
        run(service, "postgres", "ALTER ROLE master SUPERUSER")
        shop = new_shop(service)
        check_limits(service, local, directory, shop)
        move = Move.of(local, service, directory, shop, way_back=True)
        with Shop(shop, service, local) as client:
            client.progress()
            assert "follows it" in move.reach("switched", stage="switch")
            client.progress()
            assert "with every row" in move.reach("done", stage="back")
            client.progress()
        client.assert_complete(service)
        assert traces(service, shop) == []


def check_limits(service: Server, local: Server, directory: Path, shop: str) -> None:
    (obstacle,) = preflight.run(Move.of(local, service, directory, shop, max_rate=1 << 20).transfer()).obstacles
    assert "omit --max-rate" in obstacle
    (obstacle,) = preflight.run(
        Move.of(local, service, directory, new_shop(local), direction="export").transfer()
    ).obstacles
    assert "pass --method dump" in obstacle
