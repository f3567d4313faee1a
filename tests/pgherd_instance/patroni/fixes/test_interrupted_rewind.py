"""A member never starts on partly rewound data."""

from __future__ import annotations

from pathlib import Path

import pytest

from pgherd_instance.patroni.fixes.interrupted_rewind import disable_if_damaged, store_fingerprint
from tests.pgherd_instance.members import two_members, waits_for_copy, without_wal
from tests.pgherd_instance.pods import Pod, Pods, wait

ROWS = "SELECT string_agg(name, ',' ORDER BY name) FROM rows"
GATE = "base/1/3_gate"
"""A file on the leader and a named pipe on the other member. ``pg_rewind`` blocks there, after its first changes."""


def diverged(pods: Pods, scope: str) -> tuple[Pod, Pod]:
    """Return a dead primary that needs a rewind, and its successor."""
    first, second = two_members(pods, scope, 18, KUBERNETES_USE_CONFIGMAPS="true")
    first.sql("CREATE TABLE rows AS SELECT 'before' AS name")
    wait("the row is everywhere", lambda: second.sql(ROWS) == "before", second)
    with without_wal(second):
        first.sql("CREATE TABLE lost (id int)")
        first.end()
    wait("the second leads", second.is_primary, second)
    second.sql("INSERT INTO rows VALUES ('later')")
    return first, second


@pytest.mark.cluster
@pytest.mark.parametrize("killed", ["leader", pytest.param("both", marks=pytest.mark.long)])
def test_a_partly_rewound_member_waits_for_the_leader(pods: Pods, killed: str) -> None:
    first, second = diverged(pods, f"rewind{killed}")
    second.run("touch", str(second.data / GATE))
    first.run("mkfifo", str(first.data / GATE))
    first.start()
    wait("pg_rewind has truncated files", lambda: (first.data / "base/1/2619_fsm").stat().st_size == 0, first)
    second.end()
    if killed == "both":
        first.end()
        first.start()
    else:
        first.run("cat", str(first.data / GATE))  # pg_rewind continues, and fails to fetch the files

    wait("the first reports its data", lambda: "there is no leader to copy" in waits_for_copy(first), first)
    assert (first.data / "global/pg_control.partly_rewound").exists()
    assert not first.running("checkpointer")

    second.start()
    wait("the first streams", first.is_streaming, first, second)
    assert first.sql(ROWS) == second.sql(ROWS) == "before,later"


@pytest.fixture
def data(tmp_path: Path) -> Path:
    """A data directory whose rewind is about to start."""
    for name in ("global/pg_control", "base/1/1259", "base/1/pg_filenode.map"):
        file = tmp_path / "data" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("old")
    store_fingerprint(tmp_path / "data")
    return tmp_path / "data"


@pytest.mark.parametrize(
    ("written", "is_damaged"),
    [
        pytest.param([], False, id="stopped before the first change"),
        pytest.param(["pg_wal/RECOVERYXLOG", "postgresql.conf"], False, id="only restored WAL and configuration"),
        pytest.param(["base/1/pg_filenode.map"], True, id="truncated a file"),
        pytest.param(["base/1/16384"], True, id="created a file"),
        pytest.param(["base/1/1259", "global/pg_control"], False, id="finished"),
    ],
)
def test_only_damaged_data_is_disabled(data: Path, written: list[str], is_damaged: bool) -> None:
    for name in written:
        (data / name).parent.mkdir(exist_ok=True)
        (data / name).write_text("")
    assert disable_if_damaged(data) == is_damaged
    assert (data / "global/pg_control").exists() != is_damaged


def test_the_volume_may_be_mounted_elsewhere(data: Path, tmp_path_factory: pytest.TempPathFactory) -> None:
    moved = data.parent.rename(tmp_path_factory.mktemp("pod") / "volume")
    assert not disable_if_damaged(moved / "data")


def test_a_fingerprint_is_used_once(data: Path) -> None:
    assert not disable_if_damaged(data)
    (data / "base/1/1259").write_text("written by the running server")
    assert not disable_if_damaged(data)
