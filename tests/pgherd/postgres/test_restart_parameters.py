"""The list of parameters that need a restart is PostgreSQL's own."""

from __future__ import annotations

import subprocess
from typing import Any

import pytest

from pgherd.desired.patroni.server_parameters import RESTART_PARAMETERS, parameter_fault
from tests.support.servers.postgresql_server import binaries, unprivileged


def parameters(major: int, context: str) -> set[str]:
    user: dict[str, Any] = dict(unprivileged())
    command = [str(binaries(major) / "bin/postgres"), "--describe-config"]
    told = subprocess.run(command, capture_output=True, text=True, check=True, **user).stdout
    rows = [line.split("\t") for line in told.splitlines()]
    return {row[0] for row in rows if row[1] == context}


@pytest.mark.parametrize("major", [14, 18, pytest.param(19, marks=pytest.mark.long)])
def test_every_parameter_that_needs_a_restart_is_known(major: int) -> None:
    assert parameters(major, "postmaster") <= RESTART_PARAMETERS
    # Version 18 reloads one of them. Predicting a restart is safe, because older servers need one.
    assert parameters(major, "sighup") & RESTART_PARAMETERS <= {"autovacuum_max_workers"}


@pytest.mark.long
def test_no_parameter_of_the_newest_version_is_reported_as_unknown() -> None:
    names = {name for context in ("postmaster", "sighup", "superuser", "user") for name in parameters(19, context)}
    assert "io_min_workers" in names
    assert [name for name in names if "not a PostgreSQL parameter" in str(parameter_fault("", name, "1"))] == []
