"""Parameter validation agrees with Patroni."""

from __future__ import annotations

import os

import pytest
from patroni.collections import CaseInsensitiveSet
from patroni.file_perm import pg_perm
from patroni.postgresql import validator

from pgherd.desired.patroni.server_parameters import KINDS, OF_RECOVERY, OTHER, parameter_fault

os.umask(pg_perm.orig_umask)  # importing patroni restricts the umask of the process
OLDEST = 120000
NONE = CaseInsensitiveSet()


def versions(name: str) -> list[int]:
    """The first version of PostgreSQL for each kind of values that the parameter had."""
    rules = validator.parameters[name]
    return [max(OLDEST, rule.version_from) for rule in rules if (rule.version_till or OLDEST + 1) > OLDEST]


def test_the_known_parameters_are_exactly_those_of_patroni() -> None:
    assert {name.lower() for name in validator.parameters if versions(name)} == set(KINDS)
    assert set(validator.recovery_parameters) == OF_RECOVERY


@pytest.mark.parametrize(
    "value", ["on", "7", "-1", "0.5", "64MB", "64 kB", "64M", "64mb", "1Gi", "30s", "5min", "5m", "x"]
)
def test_a_value_is_named_as_ignored_when_patroni_ignores_it(value: str) -> None:
    for name, kind in KINDS.items():
        if kind == OTHER:
            continue
        read = [validator.transform_postgresql_parameter_value(one, name, value, NONE) for one in versions(name)]
        assert (parameter_fault("", name, value) is None) == (read != [None] * len(read)), (name, value)


@pytest.mark.parametrize(
    ("name", "value", "sentence"),
    [
        ("work_mem", "64M", 'a: is not an amount of memory or storage and is ignored (is "64M"); write 64MB'),
        ("work_mem", "1.5gib", 'a: is not an amount of memory or storage and is ignored (is "1.5gib"); write 1.5GB'),
        ("shared_buffer", "1GB", "a: is not a PostgreSQL parameter and is ignored; did you mean shared_buffers?"),
        ("restore_command", "x", "a: has no effect: Patroni decides what a server recovers from; remove it"),
    ],
)
def test_the_fix_suggests_the_intended_value(name: str, value: str, sentence: str) -> None:
    assert str(parameter_fault("a", name, value)) == sentence


@pytest.mark.parametrize(("name", "value"), [("pg_stat_statements.max", "x"), ("work_mem", "$(WORK_MEM)")])
def test_parameters_that_are_set_elsewhere_are_left_alone(name: str, value: str) -> None:
    assert parameter_fault("a", name, value) is None
