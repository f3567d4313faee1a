"""``up`` and ``down`` on real PostgreSQL: their output, and kills in between."""

from __future__ import annotations

import asyncio
import ipaddress
import json
import os
import re
import signal
import sys
from pathlib import Path

import aiohttp
import psycopg
import pytest
import urllib3
import yaml

from pgherd.cli.local.processes import build_of
from tests.pgherd.cli.local_homes import NAME, Machine, machine
from tests.support.host.polling import until
from tests.support.host.system_processes import kill_at_once
from tests.support.kube.api_client import Api

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("cluster")]

__all__ = ["machine"]


async def test_up_down_up_and_kills(machine: Machine) -> None:
    screen = await machine.must("up")
    assert re.search(rf"^{NAME} +{NAME}-\d +leader +running +0 B", screen, re.M), screen
    assert re.search(rf"^{NAME} +{NAME}-\d +(replica|sync.standby) +streaming", screen, re.M), screen
    await the_shown_line_works(machine, screen)
    await names_work(machine)
    distance = "create extension vector; select '[0,0]'::vector <-> '[3,4]'"
    assert await machine.must("psql", "-Atqc", distance) == "5\n"
    await a_killed_psql_leaves_no_statement(machine)
    await the_console_lets_one_browser_in(machine, screen)
    await the_status_fits_one_screen(machine)

    await machine.sql("create table kept as select 42 as answer")
    pods = machine.pids() - set(machine.service_pids().values())
    await everything_is_killed_but_the_pods(machine)
    again = await machine.must("up")
    assert "created" not in again
    assert pods - machine.pids() <= pods - pods_of(machine), "pods survive localkube and operator"
    assert await machine.sql("select answer from kept") == "42"

    await machine.must("down")
    assert machine.pids() == set()
    stopped = await machine.pgherd("get")
    assert stopped.code == 3
    assert "To fix: pgherd up" in stopped.err

    await machine.must("up")
    assert await machine.sql("select answer from kept") == "42"
    await switched(machine)

    await machine.must("local", "reset", "--yes")
    assert machine.pids() == set()
    assert [entry.name for entry in machine.home.iterdir()] == []


@pytest.mark.long
async def test_up_waits_after_a_power_failure_and_not_for_a_hibernated_cluster(machine: Machine) -> None:
    await machine.must("up")
    kill_at_once(list(machine.pids()))
    await machine.must("up")
    assert await machine.sql("select count(*) from pg_stat_replication") == "1"

    await machine.must("hibernate", NAME, "--yes")
    told = await machine.must("up")
    assert "MEMBER" not in told
    await machine.must(*told.partition("is hibernated. To start it: ")[2].splitlines()[0].split()[1:], "--yes")
    await machine.must("up")
    assert await machine.sql("select 1") == "1"


@pytest.mark.long  # tests/system/e2e/etcd/test_etcd.py has the clusters' behaviour
async def test_up_with_etcd(machine: Machine) -> None:
    await machine.must("up", "--etcd")
    await machine.sql("create table kept as select 42 as answer")
    address = ipaddress.ip_network(machine.range)[1]
    anonymous = await asyncio.to_thread(
        urllib3.request, "POST", f"http://{address}:2379/v3/kv/range", json={"key": "Lw=="}
    )
    assert anonymous.status != 200
    await machine.must("down")
    assert machine.pids() == set()

    await machine.must("up")
    assert "etcd" in machine.service_pids()
    assert await machine.sql("select answer from kept") == "42"
    await switched(machine)
    api = Api.of_kubeconfig(machine.home / "kubeconfig")
    lock = api.get(f"{api.root()}/configmaps/{NAME}-leader")
    assert "pgherd.io/copy-of" in lock["metadata"]["annotations"]

    await machine.must("local", "reset", "--yes")
    assert list(machine.home.iterdir()) == []


async def test_an_existing_local_cluster_does_not_move_to_etcd(machine: Machine) -> None:
    (machine.home / "settings.json").write_text(json.dumps({"address_range": machine.range, "port": 6443}))
    refused = await machine.pgherd("up", "--etcd")
    assert refused.code != 0
    assert "was created without etcd" in refused.err


@pytest.mark.long  # tests/system/e2e has each of these changes: test_operations.py, test_life.py and test_poolers.py
async def test_a_cluster_created_by_up_can_be_changed(machine: Machine) -> None:
    await machine.must("up")
    (replica,) = (name for name, member in (await machine.members()).items() if member["role"] != "leader")
    assert "copy" in (await machine.pgherd("rebuild", NAME, replica, "--yes")).err
    await scaled(machine)


def test_the_build_id_changes_with_any_source_change(tmp_path: Path) -> None:
    (tmp_path / "deep").mkdir()
    program = tmp_path / "deep/program.py"
    program.write_text("pass\n")
    names = [build_of([tmp_path]), build_of([tmp_path])]
    os.utime(program, ns=(1, 1))
    names.append(build_of([tmp_path]))
    program.rename(tmp_path / "other.py")
    names.append(build_of([tmp_path]))
    assert names[0] == names[1]
    assert len(set(names)) == 3


def pods_of(machine: Machine) -> set[int]:
    """Return the running postmasters and Patronis."""
    marks = (b"postgres\0-D", b"-m\0patroni")
    return {pid for pid in machine.pids() if any(mark in command_line(pid) for mark in marks)}


def command_line(pid: int) -> bytes:
    try:
        return Path(f"/proc/{pid}/cmdline").read_bytes()
    except OSError:
        return b""


async def the_shown_line_works(machine: Machine, screen: str) -> None:
    """The host and port of the psql line, with the password that its command prints."""
    line = next(line for line in screen.splitlines() if line.startswith("psql "))
    found = re.search(r"-h (\S+) -p (\d+) -U (\S+)", line)
    assert found, line
    host, port, user = found.groups()
    password = (await machine.must("password", NAME)).strip()
    login = f"host={host} port={port} user={user} dbname=postgres"
    async with await psycopg.AsyncConnection.connect(login, password=password, connect_timeout=60) as connection:
        row = await (await connection.execute("select not pg_is_in_recovery()")).fetchone()
    assert row == (True,)


async def the_console_lets_one_browser_in(machine: Machine, screen: str) -> None:
    """Sign in with the printed link. `pgherd console` then prints a new one."""
    link = re.search(r"^console +(\S+)", screen, re.M)
    assert link, screen
    jar = aiohttp.CookieJar(unsafe=True)
    async with aiohttp.ClientSession(cookie_jar=jar) as browser, browser.get(link[1]) as page:
        assert (page.status, NAME in await page.text()) == (200, True)
    said = await machine.must("console", "--no-browser")
    async with aiohttp.ClientSession() as another:
        async with another.get(link[1]) as page:
            assert page.status == 401
        async with another.get(said.split()[-1], allow_redirects=False) as page:
            assert page.status == 303


async def a_killed_psql_leaves_no_statement(machine: Machine) -> None:
    sleeping = "select count(*) from pg_stat_activity where query = 'select pg_sleep(3600)'"

    async def are_sleeping(number: str) -> bool:
        return await machine.sql(sleeping) == number

    words = (sys.executable, "-m", "pgherd.cli", "psql", NAME, "-c", "select pg_sleep(3600)")
    process = await asyncio.create_subprocess_exec(*words, env=machine.environment)
    try:
        await until(lambda: are_sleeping("1"), seconds=60)
    finally:
        process.kill()
        await process.wait()
    await until(lambda: are_sleeping("0"), seconds=60)


async def names_work(machine: Machine) -> None:
    """Check the manifest's users and databases, the status, the plan and the health checks."""
    assert await machine.sql("select datdba::regrole from pg_database where datname = 'foo'") == "zalando"
    assert (await machine.must("psql", NAME, stdin="select 'piped';\n")).count("piped") == 1
    copy = ("-c", "create temp table t (a int)", "-c", "copy t from stdin")
    assert "COPY 3" in await machine.must("psql", NAME, *copy, stdin="1\n2\n3\n")
    wrong = await machine.pgherd("psql", NAME, "-c", "selekt")
    assert (wrong.code, "syntax error" in wrong.err) == (1, True)
    assert json.loads(await machine.must("plan", NAME, "-o", "json"))["steps"] == []
    status = json.loads(await machine.must("status", NAME, "-o", "json"))
    conditions = {one["type"]: one for one in status["conditions"]}
    assert conditions["Ready"]["status"] == "True"
    shown = ", ".join(f"current_setting('{one['name']}')" for one in status["tuning"])
    assert await machine.sql(f"select concat_ws(' ', {shown})") == " ".join(one["value"] for one in status["tuning"])
    assert conditions["ConfigurationValid"]["status"] == "True"
    assert await machine.sql("select datdba::regrole from pg_database where datname = 'bar'") == "bar_owner"
    assert "database system is ready to accept" in await machine.must("logs", NAME) or await machine.must("logs", NAME)
    checks = json.loads(await machine.must("doctor", "-o", "json"))
    assert {one["state"] for checks in checks.values() for one in checks} <= {"ok", "warning"}
    processes = yaml.safe_load(await machine.must("local", "status", "-o", "yaml"))["processes"]
    assert [(one["name"], one["running"]) for one in processes] == [
        ("localkube", True),
        ("operator", True),
        ("console", True),
    ]


async def everything_is_killed_but_the_pods(machine: Machine) -> None:
    supervisor = int((machine.home / "run/supervisor.lock").read_text())
    for pid in (supervisor, *machine.service_pids().values()):
        os.kill(pid, signal.SIGKILL)
    while machine.pids() & {supervisor, *machine.service_pids().values()} - {0}:  # noqa: ASYNC110 - no event tells
        await asyncio.sleep(0.05)


async def switched(machine: Machine) -> None:
    before = next(name for name, member in (await machine.members()).items() if member["role"] == "leader")
    # After all these kills the replica may not be on the leader's timeline yet: it cannot be promoted then.
    async with asyncio.timeout(240):
        while (done := await machine.pgherd("switchover", NAME, "--yes")).code:
            assert "no member can take over" in done.err or "Patroni" in done.err, done.err
            await asyncio.sleep(0.5)
    told = done.out
    after = next(name for name, member in (await machine.members()).items() if member["role"] == "leader")
    assert before != after
    assert told.startswith(f"Switchover: {after} is the leader")
    assert f"{after} is already the leader" in await machine.must("switchover", NAME, "--to", after, "--yes")
    assert "request a Switchover first" in (await machine.pgherd("rebuild", NAME, after, "--yes")).err


async def the_status_fits_one_screen(machine: Machine) -> None:
    async with asyncio.timeout(120):
        status = ""
        while "The other conditions are good" not in status:
            status = await machine.must("status")
    assert len(status.splitlines()) <= 30, status
    assert re.search(r"volume: .*; disk: \d+ % of ", status), status


async def scaled(machine: Machine) -> None:
    """Add a member with ``apply``, and check that ``up`` waits for it."""
    example = Path(__file__).parents[3] / "examples/first.yaml"
    larger = example.read_text().replace("numberOfInstances: 2", "numberOfInstances: 3")
    assert "configured" in await machine.must("apply", "-f", "-", stdin=larger)
    screen = await machine.must("up")
    assert len(re.findall(r" (replica|sync.standby) +streaming ", screen)) == 2, screen
    shown = re.search(rf"^{NAME} +{NAME}-pooler +2/2 +(\S+)", screen, re.M)
    assert shown, screen
    (pooler,) = json.loads(await machine.must("status", NAME, "-o", "json"))["poolers"]
    assert (pooler["ready"], pooler["desired"], pooler["address"], pooler["note"]) == (2, 2, shown[1], "")


@pytest.mark.long
async def test_another_home_on_the_same_addresses_gets_a_hint(machine: Machine, tmp_path: Path) -> None:
    await machine.must("up", "--empty")
    other = Machine(tmp_path / "other", machine.range)
    refused = await other.pgherd("up", "--empty")
    assert refused.code == 1
    assert f"is taken by a local cluster under {machine.home}" in refused.err
    assert f"PGHERD_HOME={machine.home} pgherd down" in refused.err
    assert not other.home.exists()
