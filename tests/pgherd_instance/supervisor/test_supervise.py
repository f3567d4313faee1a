"""The supervisor, with small programs in place of Patroni and a real PostgreSQL."""

from __future__ import annotations

import signal
import sys
import time
from pathlib import Path

import pytest

from pgherd_instance.system import reexec, supervision
from tests.pgherd_instance.supervisor.supervised import PATIENCE, supervised, wait_for

pytestmark = pytest.mark.system

# Like Patroni's postmaster, the orphans have another session and parent. They ignore SIGTERM.
ORPHAN = (
    "setsid sh -c 'trap \"\" TERM; echo $$ > orphan; exec sleep 1000' & while ! test -s orphan; do sleep 0.01; done;"
)


def is_alive(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


@pytest.mark.parametrize(("end", "status"), [("exit 3", 3), ("exit 0", 1), ("kill -9 $$", 137)])
def test_an_unexpected_exit_kills_all_orphans(tmp_path: Path, end: str, status: int) -> None:
    with supervised(tmp_path, f"{ORPHAN} {end}") as process:
        assert process.wait(PATIENCE) == status
        assert not is_alive(int(wait_for(tmp_path / "orphan")))


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT, signal.SIGQUIT])
def test_a_stop_signal_reaches_patroni_as_sigterm(tmp_path: Path, number: int) -> None:
    script = f"trap 'echo term > told; exit 0' TERM; {ORPHAN} echo up > up; while :; do sleep 0.02; done"
    with supervised(tmp_path, script) as process:
        wait_for(tmp_path / "up")
        process.send_signal(number)
        assert process.wait(PATIENCE) == 0
        assert wait_for(tmp_path / "told") == "term"
        assert not is_alive(int(wait_for(tmp_path / "orphan")))


def test_a_stop_signal_overrides_patronis_request_for_other_data(tmp_path: Path) -> None:
    """With this status the pod would start again, and run until its grace period ends."""
    script = f"trap 'exit {reexec.OTHER_DATA}' TERM; echo up > up; while :; do sleep 0.02; done"
    with supervised(tmp_path, script) as process:
        wait_for(tmp_path / "up")
        process.terminate()
        assert process.wait(PATIENCE) == 0


@pytest.mark.parametrize("number", [signal.SIGHUP, supervision.WAKE])
def test_a_signal_to_reload_or_to_wake_is_forwarded(tmp_path: Path, number: int) -> None:
    script = f"trap 'echo got > told' {number:d}; echo up > up; while :; do sleep 0.02; done"
    with supervised(tmp_path, script) as process:
        wait_for(tmp_path / "up")
        process.send_signal(number)
        assert wait_for(tmp_path / "told") == "got"
        assert process.poll() is None


def test_a_changed_certificate_causes_a_reload(tmp_path: Path) -> None:
    script = "trap 'echo hup > told' HUP; echo up > up; while :; do sleep 0.02; done"
    (tmp_path / "crt").write_text("old")
    with supervised(tmp_path, script):
        wait_for(tmp_path / "up")
        (tmp_path / "new").write_text("new")
        (tmp_path / "new").replace(tmp_path / "crt")
        assert wait_for(tmp_path / "told") == "hup"


def test_patroni_is_signalled_when_the_main_process_is_killed(tmp_path: Path) -> None:
    script = "trap 'echo term > told; exit 0' TERM; echo up > up; while :; do sleep 0.02; done"
    with supervised(tmp_path, script) as process:
        wait_for(tmp_path / "up")
        process.kill()
        process.wait()
        assert wait_for(tmp_path / "told") == "term"


# A Patroni that renews once and then hangs. Its PostgreSQL is the orphan.
STANDSTILL = f"""{ORPHAN} exec {sys.executable} -c '
import os, time
from pgherd_instance.system.watchdog import VARIABLE, Deadline, now
Deadline(int(os.environ[VARIABLE])).set(now() + float(os.environ["SECONDS"]))
print("up", file=open("up", "w"), flush=True)
time.sleep(1000)
'"""


def test_a_hung_patroni_is_killed_with_all_its_children(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SECONDS", "1")
    with supervised(tmp_path, STANDSTILL) as process:
        assert process.wait(PATIENCE) == 128 + signal.SIGKILL
        assert not is_alive(int(wait_for(tmp_path / "orphan")))


def test_a_supervisor_that_was_suspended_with_patroni_acts_when_it_resumes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SECONDS", "5")
    with supervised(tmp_path, STANDSTILL) as process:
        wait_for(tmp_path / "up")
        process.send_signal(signal.SIGSTOP)
        time.sleep(6)
        assert process.poll() is None
        process.send_signal(signal.SIGCONT)
        assert process.wait(PATIENCE) == 128 + signal.SIGKILL
