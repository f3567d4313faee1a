"""Pytest plugin that puts each test into one tier, and keeps expensive work out of the quick one.

``--tier`` selects a tier. The tier follows from a test's markers and fixtures (:func:`tier_of`). A test that is marked
``sampled`` also runs in the long tier, where it takes all its cases.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable
from enum import StrEnum

import pytest


class Tier(StrEnum):
    QUICK = "quick"
    SYSTEM = "system"
    LONG = "long"


SYSTEM_FIXTURES = {"browser", "kubernetes_server", "schemaless_server", "postgres_root", "operator_root", "pooler_root"}
"""A test that uses one of these needs no marker."""

_running: list[pytest.Item] = []
"""The running test. Benchmarks and soak runs use the same servers without one."""

_configs: list[pytest.Config] = []
"""The options of this run, which are known before test files are imported."""


def is_exhaustive() -> bool:
    """True if the tests that are marked ``sampled`` take all their cases."""
    return any(config.getoption("exhaustive") or config.getoption("tier") is Tier.LONG for config in _configs)


def long_cases(*cases: object) -> list[object]:
    """Return parameters that only the long tier runs."""
    return [pytest.param(case, marks=pytest.mark.long) for case in cases]


def every(nth: int, cases: Iterable[object]) -> list[object]:
    """Return parameters of which CI runs every nth, and the long tier the others."""
    return [pytest.param(case, marks=pytest.mark.long if index % nth else ()) for index, case in enumerate(cases)]


def runs_in(tier: Tier, item: pytest.Item) -> bool:
    return tier_of(item) is tier or (tier is Tier.LONG and item.get_closest_marker("sampled") is not None)


def tier_of(item: pytest.Item) -> Tier:
    markers = {marker.name for marker in item.iter_markers()}
    if "long" in markers:
        return Tier.LONG
    if "smoke" in markers:
        return Tier.QUICK
    if markers & {"cluster", "system"} or SYSTEM_FIXTURES.intersection(item.fixturenames):
        return Tier.SYSTEM
    return Tier.QUICK


def refuse_in_quick_tier(what: str) -> None:
    """Fail the running test if it is in the quick tier. Only the smoke test is exempt."""
    for item in _running:
        if tier_of(item) is Tier.QUICK and not item.get_closest_marker("smoke"):
            pytest.fail(f"`make test` must not need {what}. To fix: mark this test as `cluster` or `system`")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--tier", type=Tier, choices=list(Tier), help="run only the tests of this tier")
    parser.addoption("--exhaustive", action="store_true", help="take all cases of sampled tests")


def pytest_configure(config: pytest.Config) -> None:
    _configs.append(config)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if tier := config.getoption("tier"):
        config.hook.pytest_deselected(items=[item for item in items if not runs_in(tier, item)])
        items[:] = [item for item in items if runs_in(tier, item)]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    _running.append(item)
    try:
        return (yield)
    finally:
        _running.pop()
