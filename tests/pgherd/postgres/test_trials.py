"""PostgreSQL reports the parameters and access rules that it would not start with."""

from __future__ import annotations

import asyncio
import os
import shutil
import subprocess
from collections.abc import Iterator

import pytest

from pgherd.desired.patroni.unusable_rules import malformed
from pgjobs.trials import NotTried, Run, Start, refused_parameters, refused_rules
from tests.support.host.scratch import disk_folder
from tests.support.servers.postgresql_server import Server, unprivileged

pytestmark = pytest.mark.system

SOUND = {"TimeZone": "Europe/Berlin", "max_connections": "100", "shared_preload_libraries": "pg_stat_statements"}
SOUND_RULES = [
    "# a comment",
    "",
    "local all all trust # and a comment",
    'hostssl "my db", other +staff,"a#b" 10.0.0.0 255.0.0.0 scram-sha-256',
    "host all all ::1/128 md5\nhost all all .example.org md5",
    "hostssl all all samenet cert",
]
MALFORMED_RULES = [
    "host all all 10.0.0.5 md5",
    "host all all 10.0.0.0/33 md5",
    "hostsll all all all md5",
    "host all all all scram",
    "host all all md5",
    "local all all 127.0.0.1/32 trust",
]


@pytest.fixture
def run(server: Server) -> Iterator[Run]:
    """Runs trials as a pod does, beside the server's data."""
    root = disk_folder("pgherd-trial-")
    root.chmod(0o777)
    (root / "data").symlink_to(server.log.parent / "data")

    def run_now(start: Start) -> str:
        done = subprocess.run(
            start.command(),
            input=start.stdin,
            env={"PATH": os.environ["PATH"], "PGROOT": str(root)},
            capture_output=True,
            cwd="/",
            check=False,
            **unprivileged(),  # type: ignore[call-overload]
        )
        assert [path.name for path in root.iterdir()] == ["data"]
        return done.stderr.decode()

    yield lambda start: asyncio.to_thread(run_now, start)
    shutil.rmtree(root)


@pytest.mark.parametrize(
    ("name", "value", "reason"),
    [
        ("timezone", "Europe/Berlni", 'invalid value for parameter "TimeZone": "Europe/Berlni"'),
        ("lc_messages", "xx_XX", 'invalid value for parameter "lc_messages": "xx_XX"'),
        ("max_wal_size", "20MB", '"max_wal_size" must be at least twice "wal_segment_size"'),
        ("superuser_reserved_connections", "100", "must be less than"),
        ("ssl_ciphers", "STRONG", "cipher list"),
        ("shared_preload_libraries", "no_such_library", "the image has no library no_such_library"),
        ("session_preload_libraries", "no_such_library", "the image has no library no_such_library"),
        ("local_preload_libraries", "auto_explain", "the image has no library auto_explain"),
    ],
)
async def test_a_value_is_refused_by_name(run: Run, name: str, value: str, reason: str) -> None:
    refused = await refused_parameters(run, SOUND, {name: value})
    assert list(refused) == [name]
    assert reason in refused[name]


async def test_valid_tls_settings_pass(run: Run) -> None:
    assert await refused_parameters(run, {}, {"ssl_ciphers": "HIGH", "ssl_min_protocol_version": "TLSv1.3"}) == {}


async def test_exactly_the_unusable_changes_are_found(run: Run) -> None:
    quiet = {"log_min_messages": "panic", "log_destination": "csvlog"}
    assert await refused_parameters(run, {}, SOUND | quiet) == {}
    needs_the_next = {"superuser_reserved_connections": "150", "log_statement": "ddl,mod", "max_connections": "200"}
    assert list(await refused_parameters(run, {"timezone": "Nowhere"}, needs_the_next)) == ["log_statement"]
    in_no_version = {"force_parallel_mode": "off", "debug_parallel_query": "off"}
    assert await refused_parameters(run, {}, in_no_version) == {}


async def test_the_offline_check_of_rules_agrees_with_the_server(run: Run) -> None:
    assert await refused_rules(run, SOUND_RULES) == {}
    rules = [*SOUND_RULES, *MALFORMED_RULES]
    refused = await refused_rules(run, rules)
    assert [rules[position] for position in refused] == MALFORMED_RULES
    assert list(dict(malformed(rules))) == list(refused)


async def test_the_version_decides_about_a_rule(server: Server, run: Run) -> None:
    refused = await refused_rules(run, ["hostssl all all all md5 clientcert=1"])
    assert refused == ({0: 'invalid value for clientcert: "1"'} if server.major >= 14 else {})
    assert list(await refused_rules(run, ["local all all trust", "host all @absent all md5"])) == [1]


async def test_a_complaint_quotes_no_password(run: Run) -> None:
    refused = await refused_rules(run, ["host all all all ldapbindpasswd=hunter2"])
    assert refused == {0: "invalid authentication method"}


async def test_a_trial_that_cannot_start_has_no_result(run: Run) -> None:
    async def broken(start: Start) -> str:
        return await run(Start([*start.settings, ("ssl_key_file", "absent")], start.rules))

    with pytest.raises(NotTried, match="private key file"):
        await refused_rules(broken, SOUND_RULES)
    with pytest.raises(NotTried, match="private key file"):
        await refused_parameters(broken, {}, SOUND)
