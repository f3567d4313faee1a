"""Real sessions show which defaults a client cannot work with, and real servers how they change a value."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from patroni.collections import CaseInsensitiveSet
from patroni.postgresql.validator import transform_postgresql_parameter_value

from pgjobs.client_trials import Session, TrialResult, judge_values, read_definitions, session_defaults, try_sessions
from pgjobs.trials import NotTried
from tests.support.servers.server_pair import Pair, psql_on, running_pair

pytestmark = pytest.mark.system

DELIBERATE = {"default_transaction_read_only": "on", "statement_timeout": "5min", "search_path": r'"a b\", public'}


@pytest.fixture(scope="module", params=[18, pytest.param(12, marks=pytest.mark.long)])
def pair(request: pytest.FixtureRequest) -> Iterator[Pair]:
    with running_pair(request.param) as running:
        yield running


@pytest.mark.parametrize("name", ["statement_timeout", "idle_in_transaction_session_timeout"])
async def test_only_the_timeout_without_a_unit_is_refused(pair: Pair, name: str) -> None:
    found = await try_sessions(psql_on(pair.primary), DELIBERATE | {name: "1"}, on_primary=True)
    assert "means milliseconds, so write 1s" in found.refused[name]
    assert list(found.refused) == [name]
    assert found.warnings == {}


async def test_a_serializable_default_fails_only_on_a_replica(pair: Pair) -> None:
    defaults = {"default_transaction_isolation": "serializable"}
    assert await try_sessions(psql_on(pair.primary), defaults, on_primary=True) == TrialResult({}, {})
    (problem,) = (await try_sessions(psql_on(pair.replica), defaults, on_primary=False)).refused.values()
    assert problem.startswith("keeps clients from reading on a replica: cannot use serializable mode in a hot standby")


@pytest.mark.parametrize("name", ["default_tablespace", "default_text_search_config", "default_table_access_method"])
async def test_a_missing_object_is_named_and_applies(pair: Pair, name: str) -> None:
    found = await try_sessions(psql_on(pair.primary), {name: "absent"}, on_primary=True)
    assert found.refused == {}
    assert "absent" in found.warnings[name]


async def test_a_session_that_always_fails_blames_no_value(pair: Pair) -> None:
    with pytest.raises(NotTried, match="during recovery"):
        await try_sessions(psql_on(pair.replica), DELIBERATE, on_primary=True)


@pytest.mark.parametrize(
    ("name", "value", "running"),
    [
        ("work_mem", "16", "64kB"),
        ("temp_buffers", "8kB", "800kB"),
        ("default_statistics_target", "50000", "10000"),
        ("cursor_tuple_fraction", "10", "1"),
        ("lock_timeout", "100us", "0"),
        ("min_parallel_table_scan_size", "13kB", "16kB"),
    ],
)
async def test_a_warning_names_the_value_that_the_server_gets(pair: Pair, name: str, value: str, running: str) -> None:
    run = psql_on(pair.primary)
    warning = judge_values(await read_definitions(run), {name: value}).warnings[name]
    written = transform_postgresql_parameter_value(pair.primary.major * 10000, name, value, CaseInsensitiveSet([name]))
    assert await run(Session({name: str(written)}, [f"SHOW {name}"])) == (0, f"{running}\n", "")
    assert running in warning.split()


async def test_values_that_no_session_tries(pair: Pair) -> None:
    definitions = await read_definitions(psql_on(pair.primary))
    sound = {"shared_buffers": "1.3GB", "log_file_mode": "0640", "app.key": "1", "session_preload_libraries": "a"}
    changes = sound | {"post_auth_delay": "1min", "checkpoint_segments": "3"}
    found = judge_values(definitions, changes)
    assert (list(found.refused), list(found.warnings)) == (["post_auth_delay"], ["checkpoint_segments"])
    assert session_defaults(definitions, changes) == {}
