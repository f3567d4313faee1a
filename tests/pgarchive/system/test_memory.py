"""The memory budget of transfers. ``benchmarks/memory.py`` tests it with a limit that the kernel enforces."""

from __future__ import annotations

import os
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pgarchive.backup import full
from pgarchive.errors import NoMemory, Unavailable
from pgarchive.names import BACKUP_DIRECTORY
from pgarchive.restore import restore
from pgarchive.system.memory import MEBIBYTE, Budget, Memory, Turns, own_group
from tests.pgarchive.cgroups import container
from tests.pgarchive.databases import place, source
from tests.support.kube.api_client import eventually
from tests.support.stores.google_storage import Storage


def test_a_privileged_container_finds_its_cgroup_in_the_tree_of_the_node(tmp_path: Path) -> None:
    (tmp_path / "membership").write_text("0::/kubepods/pod/container\n")
    membership = str(tmp_path / "membership")
    assert own_group(tmp_path, membership) == tmp_path, "version 1"
    (tmp_path / "cgroup.controllers").touch()
    assert own_group(tmp_path, membership) == tmp_path / "kubepods/pod/container"
    (tmp_path / "cgroup.type").touch()
    assert own_group(tmp_path, membership) == tmp_path, "a cgroup namespace"


def test_transfers_take_turns_until_memory_is_ample(tmp_path: Path) -> None:
    turns, second = Turns(container(tmp_path, 255)), threading.Event()

    def transfer() -> None:
        with turns.turn():
            second.set()

    with ThreadPoolExecutor() as threads, turns.turn():
        threads.submit(transfer)
        assert not second.wait(0.5), "one transfer runs even without memory, but only one"
        container(tmp_path, 80)
        eventually(second.is_set, "the second transfer runs next to the first")


def test_a_transfer_waits_for_memory_and_gives_way_to_postgresql(tmp_path: Path) -> None:
    budget = Budget(container(tmp_path, 224), patience=3600)
    with ThreadPoolExecutor() as threads:
        waiting = threads.submit(budget.check)
        with pytest.raises(TimeoutError):
            waiting.result(0.5)
        container(tmp_path, 200)
        waiting.result(120)
    container(tmp_path, 250)
    with pytest.raises(NoMemory, match=r"uses 250 of 256 MiB, and 36 MiB must be free.*resources\.limits\.memory"):
        budget.check()


def test_a_large_container_that_is_nearly_full_still_has_room(tmp_path: Path) -> None:
    with Budget(container(tmp_path, 16_300, 16_384), patience=0).transfer():
        assert Memory(tmp_path).usage().spare == 36 * MEBIBYTE


def test_after_one_failure_no_other_transfer_begins() -> None:
    budget = Budget(Memory(None))
    with pytest.raises(Unavailable), budget.transfer():
        raise Unavailable("the store is down")
    with pytest.raises(Unavailable, match="the store is down"), budget.transfer():
        pytest.fail("the transfer began")


@pytest.mark.cluster
def test_backup_and_restore_fail_without_memory_and_work_with_little(tmp_path: Path) -> None:
    with source(18) as original, place(18) as copy:
        database, archive = original.database, original.archive
        options = full.Options(threads=3, part_size=4 << 20, memory=container(tmp_path, 215), patience=0)
        with database.running(**original.archiving) as connection:
            with pytest.raises(NoMemory, match="45 MiB must be free"):
                full.back_up(archive, database.data, database.conninfo, options)
            assert not list(archive.store.tree(BACKUP_DIRECTORY))
            assert connection.execute("SELECT 1").fetchone() == (1,)
            container(tmp_path, 200)
            made = full.back_up(archive, database.data, database.conninfo, options)
        little = restore.Options(sync=False, memory=container(tmp_path, 255))
        with pytest.raises(NoMemory):
            restore.restore(archive, [made], copy.data, little)
        container(tmp_path, 200)
        restore.restore(archive, [made], copy.data, little)
        assert copy.program("pg_verifybackup", "--no-parse-wal", copy.data).returncode == 0


UPLOAD = """
import os, re, sys
from pgarchive.store import open_store

def size(name):
    return int(re.search(name + r":\\s+(\\d+)", open("/proc/self/status").read())[1]) / 1024

store, piece = open_store(os.environ), bytearray(os.urandom(2**18))
store.create("first", [b""])
before = size("VmRSS")
getattr(store, sys.argv[1])("second", (bytes(piece) for _ in range(4 * int(sys.argv[2]))))
print(size("VmHWM") - before)
"""


@pytest.mark.parametrize(("method", "mebibytes", "most"), [("create", 16, 20), ("write", 48, 22)])
def test_an_upload_holds_each_byte_once(storage: Storage, method: str, mebibytes: int, most: int) -> None:
    command = [sys.executable, "-c", UPLOAD, method, str(mebibytes)]
    done = subprocess.run(command, env={**os.environ, **storage.variables(method)}, capture_output=True, check=True)
    assert float(done.stdout) < most
