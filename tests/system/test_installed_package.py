"""The package serves a replicated database when a user installs it: without the lock file, outside the checkout.

A new release of a dependency can fail these tests. It then fails for users too: adapt the code or the range.
"""

from __future__ import annotations

import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import aiohttp
import psycopg
import pytest

from pgherd.cli.local.home import Home
from pgherd.cli.local.processes import console_link
from tests.pgherd.cli.local_homes import NAME, Machine, machine
from tests.support.host.polling import until
from tests.support.host.scratch import scratch_folder

__all__ = ["machine"]

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(1800)]

CHECKOUT = Path(__file__).parents[2]
UV = Path(sys.executable).with_name("uv")


def run(*command: str | Path) -> str:
    """pip compiles for a minute. In pytest's session, it would get a small share of a busy machine."""
    done = subprocess.run(command, capture_output=True, text=True, start_new_session=True)
    assert done.returncode == 0, f"{done.stdout}\n{done.stderr}"
    return done.stdout


@pytest.fixture
def python(monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """The interpreter of an empty environment in the working directory. The pods' user can read it."""
    folder = scratch_folder("package-")
    folder.chmod(0o755)
    monkeypatch.delenv("PYTHONPATH", raising=False)
    with monkeypatch.context() as inside:
        inside.chdir(folder)
        run(sys.executable, "-m", "venv", "environment")
        yield folder / "environment/bin/python"
    shutil.rmtree(folder)


def build_wheel() -> Path:
    """Build it from the source archive, as a release does."""
    run(UV, "build", "--python", sys.executable, "--out-dir", Path.cwd() / "dist", CHECKOUT)
    (wheel,) = Path.cwd().glob("dist/*.whl")
    return wheel


def from_the_wheel(python: Path) -> None:
    run(python, "-m", "pip", "install", f"{build_wheel()}[local]")


def from_a_git_url(python: Path) -> None:
    """Commit the working tree to a new repository, because the checkout may have changes or no history."""
    repository = Path.cwd() / "pgherd.git"
    run("git", "init", "--bare", repository)
    git = ("git", f"--git-dir={repository}", f"--work-tree={CHECKOUT}", "-c", "user.name=test", "-c", "user.email=")
    run(*git, "add", "--all")
    run(*git, "commit", "--no-gpg-sign", "--no-verify", "--message=test")
    # pip 23, which Debian 12 has, refuses a URL without a host.
    run(python, "-m", "pip", "install", f"pgherd[local] @ git+file://localhost{repository}")


def with_the_oldest_dependencies(python: Path) -> None:
    install = (UV, "pip", "install", "--python", python, "--compile-bytecode")
    run(*install, "--resolution=lowest-direct", "--all-extras", "--requirements", CHECKOUT / "pyproject.toml")
    run(*install, "--no-deps", build_wheel())


@pytest.mark.parametrize(
    "install",
    [
        from_the_wheel,
        from_a_git_url,
        with_the_oldest_dependencies,
    ],
)
async def test_it_serves_a_replicated_database(install: Callable[[Path], None], python: Path, machine: Machine) -> None:
    install(python)
    sys.stdout.write(run(UV, "pip", "freeze", "--python", python))  # pytest shows the versions after a failure
    assert run(python, "-c", "import pgherd; print(pgherd.__file__)").startswith(str(python.parents[1]))
    installed = replace(machine, program=(str(python.with_name("pgherd")),))

    await installed.must("up")
    await installed.sql("create table kept as select 42 as answer")

    assert await row_on_the_replica(installed) == (42, True)
    assert NAME in await first_page_of_the_console(installed)
    await installed.must("doctor")


async def row_on_the_replica(machine: Machine) -> object:
    (host,) = [str(one["address"]) for one in (await machine.members()).values() if one["role"] != "leader"]
    password = (await machine.must("password", NAME)).strip()
    with psycopg.connect(host=host, port=5432, user="postgres", password=password, autocommit=True) as replica:
        return await until(
            lambda: replica.execute("select answer, pg_is_in_recovery() from kept").fetchone(),
            "the replica has the row",
            ignored=(psycopg.errors.UndefinedTable,),
        )


async def first_page_of_the_console(machine: Machine) -> str:
    link = await until(lambda: console_link(Home(machine.home)), "the console runs", details=machine.logs)
    async with aiohttp.ClientSession(cookie_jar=aiohttp.CookieJar(unsafe=True)) as browser, browser.get(link) as page:
        assert page.status == 200, machine.logs()
        return await page.text()
