"""Warnings about parameters and Patroni settings, compared with how Patroni treats them."""

from __future__ import annotations

import pytest
from patroni.config import Config
from patroni.postgresql.config import ConfigHandler

from pgherd.client.manifests.line_numbers import Document
from pgherd.client.manifests.validation import validate_object
from pgherd.desired.advice.parameters import LEAST, SET_BY_PATRONI
from pgherd_instance.patroni.features.short_lock import with_short_lock
from tests.pgherd.desired.contexts import manifest
from tests.pgherd.desired.validation import warnings


def parameter(name: str, value: str) -> str:
    found = warnings(postgresql={"version": "17", "parameters": {name: value}})
    return found.get(f"spec.postgresql.parameters.{name}", "")


@pytest.mark.parametrize(
    ("name", "value", "words"),
    [
        ("archive_mode", "off", "no backup can be restored"),
        ("archive_mode", "always", ""),
        ("archive_command", "/bin/true", "pgherd restores only"),
        ("output_plugin_libraries", "wal2json", "lacks pgoutput"),
        ("output_plugin_libraries", "wal2json, pgoutput", ""),
        ("fsync", "no", "damage all data"),
        ("full_page_writes", "off", "damage all data"),
        ("synchronous_commit", "local", "lose committed transactions"),
        ("synchronous_commit", "remote_apply", ""),
        ("autovacuum", "off", "transaction IDs run out"),
        ("port", "5433", "Patroni sets it"),
        ("wal_level", "minimal", "replaced by replica"),
        ("max_connections", "20", "replaced by 100"),
        ("max_connections", "25", ""),
    ],
)
def test_ignored_and_dangerous_parameters(name: str, value: str, words: str) -> None:
    sentence = parameter(name, value)
    assert words in sentence
    assert bool(sentence) == bool(words)


def test_the_limits_are_those_of_patroni() -> None:
    options = ConfigHandler.CMDLINE_OPTIONS
    written = {name for name, (default, _, _) in options.items() if default is None}
    assert written | {"hot_standby"} == set(SET_BY_PATRONI)
    for name, (least, default) in LEAST.items():
        assert str(options[name][0]) == default
        assert options[name][1](least)
        assert not options[name][1](int(least.removesuffix("MB")) - 1)


@pytest.mark.parametrize(
    "settings",
    [
        {},
        {"ttl": 24},
        {"ttl": 21},
        {"ttl": 10},
        {"ttl": 3},
        {"ttl": 19, "retry_timeout": 4},
        {"ttl": 60, "loop_wait": 20, "retry_timeout": 20},
        {"loop_wait": 11},
        {"retry_timeout": 40},
        {"retry_timeout": 2},
        {"ttl": 0, "loop_wait": 0},
    ],
    ids=str,
)
def test_each_timeout_that_patroni_shortens_is_reported(settings: dict[str, int]) -> None:
    given = {key: value for key, value in settings.items() if value}
    before = {"ttl": 30, "loop_wait": 10, "retry_timeout": 10} | given
    after = dict(before)
    with_short_lock(Config._validate_and_adjust_timeouts, Config.__new__(Config), after)
    result = validate_object(Document(manifest(patroni=settings), {}))
    found = " ".join(map(str, result.warnings))
    assert bool(found) == (after != before), found
    for key, value in after.items():
        if value != before[key]:
            assert f"{key} {value}" in found or f"raised to {value}" in found


def test_slots_that_patroni_leaves_out() -> None:
    slots = {"my-slot": {"type": "physical"}, "logical": {"type": "logical"}, "good": {"type": "physical"}}
    skipped = validate_object(Document(manifest(patroni={"slots": slots}), {})).skipped
    assert {fault.path for fault in skipped} == {"spec.patroni.slots.my-slot", "spec.patroni.slots.logical"}
