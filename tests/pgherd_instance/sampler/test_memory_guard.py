"""The memory guard with real sessions. A limit that the kernel enforces needs root."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
import threading
from pathlib import Path

import psycopg
import pytest

from pgdiagnosis.causes import Kind
from pgherd_instance.sampler import crowding, files
from pgherd_instance.sampler.host import ControlGroup
from pgherd_instance.sampler.memory_guard import MemoryGuard
from tests.pgherd_instance.sampler.plants import ENDLESS_ARRAY, limit_memory
from tests.pgherd_instance.sampler.shops import Shop
from tests.support.host.polling import eventually

LIMIT = 200 * 2**20
LARGE = "SELECT pg_sleep(600), length(text) FROM (SELECT repeat(note, 8000000) AS text FROM orders OFFSET 0) AS t"


@pytest.mark.system
def test_only_the_largest_session_ends_and_only_at_the_limit(shop: Shop) -> None:
    def check(fraction: float) -> None:
        (shop.group.root / "memory.stat").write_text(f"anon {int(fraction * LIMIT)}\nfile {LIMIT}\nshmem 0\n")
        shop.recorder.sample()
        guard.check()

    shop.group.root.mkdir()
    (shop.group.root / "memory.max").write_text(f"{LIMIT}\n")
    guard = MemoryGuard(shop.data, shop.group, lambda: shop.recorder.active, shop.recorder.changes.append)
    shop.connect_sampler()
    small = shop.begin("webshop", "SELECT pg_sleep(600)")
    check(0.99)
    assert not shop.recorder.changes, "ending a small session would not help"

    large = shop.begin("reports", LARGE, until="wait_event = 'PgSleep'")
    check(0.9)
    assert not shop.recorder.changes, "the memory is not growing"
    check(0.95)
    sessions = f"SELECT array_agg(pid) FROM pg_stat_activity WHERE pid IN ({small}, {large})"
    eventually(lambda: shop.sql(sessions) == [small])
    cause = shop.frame().causes[0]
    assert (cause.cause, cause.title) == (Kind.OUT_OF_MEMORY, "a statement of reports exceeded the memory limit")


@pytest.mark.system
def test_a_backup_ends_before_any_session_does(shop: Shop) -> None:
    shop.group.root.mkdir()
    (shop.group.root / "memory.max").write_text(f"{LIMIT}\n")
    (shop.group.root / "memory.stat").write_text(f"anon {int(0.85 * LIMIT)}\nshmem 0\n")
    changes = shop.recorder.changes
    guard = MemoryGuard(shop.data, shop.group, lambda: (), changes.append, os.getpid())
    large = shop.begin("reports", LARGE, until="wait_event = 'PgSleep'")
    holding = "held = b'x' * 20 * 2**20; print(flush=True); input()"
    command = [sys.executable, "-c", holding, "pgherd_instance", "base-backup", "--next"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as backup:
        assert backup.stdout is not None
        backup.stdout.readline()
        guard.check()
        assert not changes
        (use,) = crowding.read(files.lasting_directory(shop.data))
        assert use.helpers > 20 * 2**20, "the use is recorded before a kill could end the sampler"
        (shop.group.root / "memory.stat").write_text(f"anon {int(0.99 * LIMIT)}\nshmem 0\n")
        guard.check()
        assert backup.wait(120) == -signal.SIGKILL
    assert [change.label for change in changes] == ["backup killed"]
    assert shop.sql(f"SELECT count(*) FROM pg_stat_activity WHERE pid = {large}") == 1


@pytest.mark.long
def test_the_guard_is_quicker_than_the_kernel(shop: Shop) -> None:
    """The session was never sampled, because it fills the memory within a second."""

    def watch() -> None:
        # A guard that waits for a core loses the race, and other tests keep the cores busy.
        with contextlib.suppress(PermissionError):
            os.setpriority(os.PRIO_PROCESS, threading.get_native_id(), -20)
        while not done.wait(guard.check()):
            pass

    limit_memory(shop)
    bystander, ended, done = shop.connect("webshop"), [], threading.Event()
    guard = MemoryGuard(shop.data, shop.group, lambda: (), ended.append)
    thread = threading.Thread(target=watch)
    thread.start()
    shop.stack.callback(lambda: (done.set(), thread.join()))
    with pytest.raises(psycopg.errors.AdminShutdown):
        shop.sql(ENDLESS_ARRAY)
    assert eventually(lambda: ended)[0].by == "shop"
    assert shop.group.memory_kills() == 0
    assert bystander.execute("SELECT note FROM orders").fetchall() == [("first",)]


def test_both_versions_of_cgroups_are_read(tmp_path: Path) -> None:
    files = {
        "1/cpu/cpu.cfs_quota_us": "50000",
        "1/cpu/cpu.cfs_period_us": "100000",
        "1/memory/memory.limit_in_bytes": "1000",
        "1/memory/memory.stat": "cache 900\nrss 70\nshmem 30\ntotal_rss 70",
        "2/cpu.max": "50000 100000",
        "2/memory.max": "1000",
        "2/memory.stat": "anon 70\nfile 900\nshmem 30",
        "unlimited/cpu.max": "max 100000",
        "unlimited/memory/memory.limit_in_bytes": "9223372036854771712",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n")
    groups = [*(ControlGroup(tmp_path / name) for name in ("1", "2", "unlimited")), ControlGroup(None)]
    figures = [(group.cpu_limit(), group.memory_limit(), group.memory_used()) for group in groups]
    assert figures == [(0.5, 1000, 100), (0.5, 1000, 100), (0, 0, 0), (0, 0, 0)]
