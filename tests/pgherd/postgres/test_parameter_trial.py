"""A running PostgreSQL reports the parameters that it would not start with."""

from __future__ import annotations

import asyncio
import os
import shutil
import subprocess
from collections.abc import AsyncIterator, Sequence

import pytest

from pgherd.kube.execute import Executed
from pgherd.observe.parameter_trial import Ask, _Answer, _tried, command, refused_parameters
from tests.pgherd.plan.worlds import LEADER, One, observed
from tests.support.host.scratch import disk_folder
from tests.support.servers.postgresql_server import Server, unprivileged

SOUND = {"TimeZone": "Europe/Berlin", "max_connections": "100", "shared_preload_libraries": "", "log_connections": "on"}


@pytest.fixture
async def ask(server: Server) -> AsyncIterator[Ask]:
    """Runs trials as a pod does, beside the server's data."""
    root = disk_folder("pgherd-trial-")
    root.chmod(0o777)
    (root / "data").symlink_to(server.log.parent / "data")

    async def run(options: Sequence[str]) -> Executed:
        return await asyncio.to_thread(run_now, options)

    def run_now(options: Sequence[str]) -> Executed:
        done = subprocess.run(
            command(options),
            env={"PATH": os.environ["PATH"], "PGROOT": str(root)},
            capture_output=True,
            cwd="/",
            check=False,
            **unprivileged(),  # type: ignore[call-overload]
        )
        assert [path.name for path in root.iterdir()] == ["data"]
        return Executed(done.returncode, done.stdout, done.stderr)

    yield run
    shutil.rmtree(root)


@pytest.mark.system
@pytest.mark.parametrize(
    ("parameters", "reason"),
    [
        ({"timezone": "Europe/Berlni"}, 'invalid value for parameter "TimeZone": "Europe/Berlni"'),
        ({"lc_messages": "xx_XX"}, 'invalid value for parameter "lc_messages": "xx_XX"'),
        ({"max_wal_size": "20MB"}, '"max_wal_size" must be at least twice "wal_segment_size"'),
        ({"reserved_connections": "98"}, "must be less than"),
        ({"shared_preload_libraries": "no_such_library"}, "the image has no library no_such_library"),
        ({"session_preload_libraries": "no_such_library"}, "the image has no library no_such_library"),
    ],
    ids=str,
)
async def test_a_value_is_refused_by_name(server: Server, ask: Ask, parameters: dict[str, str], reason: str) -> None:
    [name] = parameters
    refused = await refused_parameters(ask, SOUND | parameters, frozenset(parameters))
    if server.major < 15 and not reason.startswith("invalid value"):
        assert refused == {}  # these programs read each value alone
        return
    assert list(refused) == [name]
    assert reason in refused[name]


@pytest.mark.system
async def test_exactly_the_unusable_values_are_found(ask: Ask) -> None:
    wrong = {"timezone": "Nowhere", "log_destination": "elsewhere"}
    sound = {name: value for name, value in SOUND.items() if name != "TimeZone"}
    assert set(await refused_parameters(ask, sound | wrong, frozenset(wrong))) == set(wrong)
    assert await refused_parameters(ask, SOUND, frozenset(SOUND)) == {}
    # Values that the server already has are not blamed on this change.
    assert await refused_parameters(ask, sound | wrong, frozenset({"max_connections"})) == {}


@pytest.mark.system
async def test_a_word_that_patroni_would_drop_is_refused(ask: Ask) -> None:
    """No version has both of the first two. A parameter that is unknown must not hide the others."""
    unknown = {"force_parallel_mode": "off", "debug_parallel_query": "off"}
    wrong = {"log_statement": "ddl,mod", "default_transaction_isolation": "repeatable_read"}
    tried = dict(_tried(unknown | wrong))
    assert set(await refused_parameters(ask, tried, frozenset(tried))) == set(wrong)


@pytest.mark.parametrize(
    ("member", "holds"),
    [(LEADER.but(version="17"), True), (LEADER.but(answers=False), True), (LEADER.but(version="18"), False)],
    ids=["same", "unknown", "upgraded"],
)
def test_an_answer_holds_until_the_pod_runs_another_version(member: One, holds: bool) -> None:
    (leader,) = observed([member]).instances
    desired = {"log_connections": "receipt"}
    assert _Answer(leader.uid, "17", desired, {"log_connections": "invalid"}).holds_for(leader, desired) is holds
