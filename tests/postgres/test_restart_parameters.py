"""The list of parameters that need a restart is PostgreSQL's own."""

from __future__ import annotations

import subprocess
from typing import Any

import pytest

from pgherd.desired.patroni.server_parameters import RESTART_PARAMETERS
from postgresql_server import binaries, unprivileged


def parameters(major: int, context: str) -> set[str]:
    user: dict[str, Any] = dict(unprivileged())
    command = [str(binaries(major) / "bin/postgres"), "--describe-config"]
    told = subprocess.run(command, capture_output=True, text=True, check=True, **user).stdout
    rows = [line.split("\t") for line in told.splitlines()]
    return {row[0] for row in rows if row[1] == context}


@pytest.mark.parametrize("major", [14, 18])
def test_every_parameter_that_needs_a_restart_is_known(major: int) -> None:
    assert parameters(major, "postmaster") <= RESTART_PARAMETERS
    # Version 18 reloads one of them. Predicting a restart is safe, because older servers need one.
    assert parameters(major, "sighup") & RESTART_PARAMETERS <= {"autovacuum_max_workers"}
