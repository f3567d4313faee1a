"""An import and an export carry the fixture and its changes, except for what their check says first."""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from psycopg.conninfo import make_conninfo

from pgherd_instance.jobs.transfer.check import preflight
from pgjobs.differences import unaccepted
from pgjobs.transfer import PREFIX
from tests.pgherd_instance.jobs.transfer.servers import LOGICAL, Move, run
from tests.support.host.scratch import scratch_folder
from tests.support.servers.postgresql_server import running_server
from tests.support.servers.preloaded_extensions import extended
from tests.system.inventory.fixture import Fixture
from tests.system.inventory.inventory import Inventory, compare, take
from tests.system.inventory.parts import PARTS
from tests.system.inventory.servers import of_server, publisher
from tests.system.inventory.ways.dumps import OUTDATE_TOTAL
from tests.system.inventory.ways.transfers import EXPORT, IMPORT

pytestmark = [pytest.mark.system, pytest.mark.long]

WORKERS = {"max_logical_replication_workers": "8", "max_worker_processes": "12"}


@pytest.fixture
def directory() -> Iterator[Path]:
    """A folder that the servers can read."""
    folder = scratch_folder("pgherd-transfer-")
    folder.chmod(0o755)
    yield folder
    shutil.rmtree(folder)


def without_transfer(items: Inventory) -> Inventory:
    """Omit the objects and grants of the running transfer. The target must not keep any."""
    grant = re.compile(rf"\n?^GRANT .* TO {PREFIX}\w+;$", re.MULTILINE)
    return {key: rest for key, value in items.items() if PREFIX not in key and (rest := grant.sub("", value))}


@pytest.mark.parametrize(
    ("direction", "method", "major", "way_back"),
    [
        ("import", "logical", 16, False),
        ("import", "dump", 17, False),
        ("import", "logical", 17, True),
        ("export", "logical", 18, False),
    ],
)
def test_a_transfer(direction: str, method: str, major: int, way_back: bool, directory: Path) -> None:
    way = IMPORT if direction == "import" else EXPORT
    with publisher() as feed:
        fixture = Fixture(way.parts(major), feed)
        settings = {**LOGICAL, **WORKERS, **fixture.parameters}
        with (
            running_server(major, settings, programs=extended(major) / "bin") as old,
            running_server(18, settings, programs=extended(18) / "bin") as new,
        ):
            source, target = of_server(old, "shop"), of_server(new, "shop")
            run(old, "postgres", "CREATE DATABASE shop")
            fixture.install(source, has_patroni=False)
            Fixture([PARTS[one.part] for one in way.refuses]).install(source)
            local, remote = (new, old) if way is IMPORT else (old, new)
            move = Move.of(local, remote, directory, "shop", "inv_databases", direction=direction, method=method)
            url = make_conninfo(of_server(remote).conninfo, dbname="postgres")

            refusal = " ".join(preflight.run(move.transfer(url=url, way_back=way_back)).obstacles)
            way.judge_refusal(refusal)
            assert 'ALTER SUBSCRIPTION "inv_subscriptions" DISABLE' in refusal
            run(old, "shop", "DROP SCHEMA inv_always CASCADE; ALTER SUBSCRIPTION inv_subscriptions DISABLE")
            checked = preflight.run(move.transfer())
            assert checked.obstacles == []
            said = "\n".join([*checked.notes, *map(str, checked.differences or ())])

            # Only what the check has named is accepted, so any other difference prevents the switch.
            move.reach("ready", accepted=tuple(one.id for one in unaccepted(checked.differences or (), ())))
            assert fixture.change(source) == []
            assert "once the differences are accepted" not in (ready := move.reach("ready")), ready
            assert fixture.change(source) == []
            run(old, "shop", OUTDATE_TOTAL)
            before = without_transfer(take(source, only_fixture=True))
            move.reach("switched", stage="switch")
            if way_back:
                assert fixture.change(target, ["rows", "refresh"]) == []
                written = without_transfer(take(target, only_fixture=True))
                move.reach("done", stage="back")
                returned = take(source, only_fixture=True)
                assert [str(one) for one in compare(written, returned) if one.before is not None] == []
                assert before.keys() == returned.keys()
            else:
                move.reach("done", stage="end")
                way.judge(before, take(target, only_fixture=True), said)
