"""``pgherd up`` stops at a crash loop with the first error, and outlasts a single crash."""

from __future__ import annotations

import ipaddress
import re
import socket
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from pgherd.cli.local.crash_loops import first_error
from pgherd.cli.local.home import image
from pgherd.cli.local.readiness import READY_WITHIN
from tests.pgherd.cli.local_homes import NAME, Machine, machine

__all__ = ["machine"]

CRASH = """
import os, pathlib, sys

if {word!r} in sys.orig_argv:
    with pathlib.Path(__file__).with_name("attempts").open("a") as attempts:
        attempts.write(".")
        attempt = attempts.tell()
    if attempt <= {times}:
        print(f"ERROR: attempt {{attempt}} failed", "shutting down", sep="\\n", flush=True)
        os._exit(7)
"""
TRACEBACKS = """ERROR: Exception during execution of long running task bootstrap
Traceback (most recent call last):
  File "async_executor.py", line 166, in run
    wakeup = func(*args) if args else func()
TypeError: too many arguments
Traceback (most recent call last):
  File "ha.py", line 2081, in cancel_initialization
PatroniFatalException: Failed to bootstrap cluster
"""


@pytest.mark.parametrize(
    ("log", "error"),
    [
        (TRACEBACKS, "TypeError: too many arguments"),
        ("INFO: starting\nERROR: first\nFATAL: second\n", "ERROR: first"),
        ('{"level":"info"}\n{"level":"fatal","msg":"no port"}\nbye', '{"level":"fatal","msg":"no port"}'),
        ("starting\nsh: tool: not found\n\n", "sh: tool: not found"),
        ("", "it logged nothing"),
    ],
)
def test_the_first_error_of_a_log(log: str, error: str) -> None:
    assert first_error(log) == error


def crashing(machine: Machine, word: str, times: int) -> str:
    """Return a PYTHONPATH with which the next starts of Python fail, if they have this word in their command."""
    folder = machine.home / f"crash-{word}"
    folder.mkdir(exist_ok=True)
    folder.chmod(0o777)
    (folder / "attempts").unlink(missing_ok=True)
    (folder / "sitecustomize.py").write_text(CRASH.format(word=word, times=times))
    return str(folder)


def manifest(machine: Machine, **fields: object) -> str:
    """Write the manifest of a cluster with one member, and return its path."""
    spec = {"teamId": "acid", "numberOfInstances": 1, "volume": {"size": "1Gi"}, "postgresql": {"version": "18"}}
    cluster = {"apiVersion": "acid.zalan.do/v1", "kind": "postgresql", "metadata": {"name": NAME}}
    file = machine.home / "cluster.yaml"
    file.write_text(yaml.safe_dump({**cluster, "spec": spec | fields}))
    return str(file)


def crashing_member(machine: Machine, times: int) -> str:
    """Return a manifest whose init container fails that often."""
    variable = {"name": "PYTHONPATH", "value": crashing(machine, "pass", times)}
    container = {"name": "prepare", "image": image(), "command": ["python3", "-c", "pass"], "env": [variable]}
    return manifest(machine, initContainers=[container])


async def failure(machine: Machine, *options: str) -> str:
    done = await machine.pgherd("up", *options)
    assert done.code == 1, done.err
    return done.err


@pytest.mark.long
@pytest.mark.cluster
async def test_a_member_that_keeps_crashing_shows_its_first_error(machine: Machine) -> None:
    said = await failure(machine, "-f", crashing_member(machine, 99))
    shown = re.search(rf"prepare of {NAME}-0 keeps crashing: ERROR: attempt (\d+) failed \(exit code 7\)", said)
    assert shown, said
    # On a busy machine, the node may drop the first log before the command asks for it.
    assert int(shown[1]) < len((machine.home / "crash-pass/attempts").read_text())


@pytest.mark.cluster
@pytest.mark.parametrize(
    ("service", "word"), [("localkube", "serve"), pytest.param("operator", "run", marks=pytest.mark.long)]
)
async def test_a_service_that_keeps_crashing_shows_its_first_error(machine: Machine, service: str, word: str) -> None:
    said = await failure(replace(machine, variables={"PYTHONPATH": crashing(machine, word, 99)}))
    assert f"{service} keeps crashing: ERROR: attempt 1 failed" in said
    assert f"Log: {machine.home}/run/{service}.log" in said


@pytest.mark.cluster
@pytest.mark.long
async def test_etcd_fails_until_its_port_is_free(machine: Machine) -> None:
    with socket.create_server((str(ipaddress.ip_network(machine.range)[1]), 2380)):
        said = await failure(machine, "--etcd", "--empty")
    assert "etcd keeps crashing" in said
    assert "address already in use" in said
    await machine.must("up", "--empty")


@pytest.mark.cluster
@pytest.mark.long
async def test_an_earlier_loop_stops_it_until_the_fix_but_single_crashes_do_not(machine: Machine) -> None:
    await failure(machine, "-f", crashing_member(machine, 99))
    assert "keeps crashing" in await failure(machine)

    await machine.must("down")
    member, operator = crashing(machine, "pass", 1), crashing(machine, "run", 1)
    await replace(machine, variables={"PYTHONPATH": operator}).must("up")
    assert [Path(folder, "attempts").read_text() for folder in (member, operator)] == ["..", ".."]
    assert await machine.sql("select 42") == "42"


@pytest.mark.cluster
@pytest.mark.long
async def test_a_postgresql_that_cannot_start_shows_its_reason(machine: Machine) -> None:
    await machine.must("up", "-f", manifest(machine))
    await machine.sql("alter system set shared_preload_libraries = 'absent'")
    await machine.must("down")
    reason = (await failure(machine)).partition(f"{NAME}-0 keeps crashing: ")[2]
    assert 'could not access file "absent"' in reason


@pytest.mark.cluster
@pytest.mark.long
async def test_a_missing_secret_stops_it_until_the_fix(machine: Machine) -> None:
    variable = {"name": "TOKEN", "valueFrom": {"secretKeyRef": {"name": "absent", "key": "token"}}}
    said = await failure(machine, "-f", manifest(machine, env=[variable]))
    waited = re.search(rf"not ready after (\d+) s: {NAME} cannot start: .*absent", said)
    assert waited, said
    assert int(waited[1]) < READY_WITHIN

    await machine.must("apply", "--yes", "-f", manifest(machine, env=[]))
    await machine.must("up")
    version = (await machine.sql("show server_version")).split()[0]
    on_terminal = await replace(machine, variables={"FORCE_COLOR": "1"}).pgherd("status", NAME)
    in_pipe = await machine.pgherd("status", NAME)
    assert f"PostgreSQL: {version}\n" in on_terminal.out
    assert f"PostgreSQL: {version}\n" in in_pipe.out
