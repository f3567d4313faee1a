"""A bootstrap that fails leaves its error as the container's termination message."""

from __future__ import annotations

import json

import pytest

from tests.pgherd_instance.pods import DCS, Pods

pytestmark = pytest.mark.cluster


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({"locale": "xx_XX.UTF-8"}, 'invalid locale name "xx_XX.UTF-8"'),
        pytest.param({"wal-segsize": "3"}, "--wal-segsize=3", marks=pytest.mark.long),
        pytest.param({"colour": "blue"}, "unrecognized option '--colour=blue'", marks=pytest.mark.long),
    ],
    ids=["locale", "an error without the value", "unknown option"],
)
def test_the_error_of_initdb_is_quoted(pods: Pods, options: dict[str, str], expected: str) -> None:
    configuration = json.dumps({"bootstrap": {"initdb": [options], "dcs": DCS}})
    pod = pods.make(f"{next(iter(options))}-0", 18, SPILO_CONFIGURATION=configuration)
    message = pod.root / "dev/termination-log"
    message.parent.mkdir()
    message.touch()
    pod.sandbox.own(message)
    pod.start()
    assert pod.ended() != 0
    assert message.read_text().startswith("initdb failed: ")
    assert expected in message.read_text()
    assert "pwfile" not in message.read_text()
    assert expected in pod.log()
