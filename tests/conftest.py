"""Settings for all tests: keeps tests that share a server on one worker, and restores default signal handling."""

from __future__ import annotations

import ast
import functools
import gc
import os
import signal
import sys
from pathlib import Path
from typing import Any

import pytest
import typer.testing
from hypothesis import HealthCheck, settings

TESTS = Path(__file__).parent
SYSTEM = TESTS / "system"
END_TO_END = SYSTEM / "e2e"
PURE = {TESTS / "pgherd" / package for package in ("api", "desired", "plan", "forecast", "history")}

# A failed assertion in a helper module shows its values, as it does in a test file.
pytest.register_assert_rewrite(*(f"tests.{folder.name}" for folder in TESTS.iterdir() if folder.is_dir()))

from tests.support.host import authorities, janitor  # noqa: E402

pytest_plugins = ["tests.support.suite.tiers", "tests.support.suite.areas", "tests.support.suite.failure_logs"]

# The machine may be slow or shared, so examples have no deadline. The examples are the same in every run.
# `PGHERD_RANDOM=1 make test` draws new ones, and twice as many.
settings.register_profile(
    "unhurried",
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
    max_examples=100 if os.environ.get("PGHERD_RANDOM") else 50,
    derandomize=not os.environ.get("PGHERD_RANDOM"),
)
settings.load_profile("unhurried")

# Background jobs and nohup ignore these signals, and every program that a test starts would inherit that.
for number in (signal.SIGINT, signal.SIGHUP, signal.SIGQUIT):
    if signal.getsignal(number) == signal.SIG_IGN:
        signal.signal(number, signal.default_int_handler if number == signal.SIGINT else signal.SIG_DFL)

authorities.skip_bundle()

# CliRunner would build the whole tree of commands for each call, which takes longer than most commands.
typer.testing._get_command = functools.cache(typer.testing._get_command)

UMASK = 0o022
"""Set after the collection, because importing Patroni restricts it. Servers under other users must read our files."""


def _parse_without_collecting(*arguments: Any, _parse: Any = ast.parse, **options: Any) -> Any:
    """Before Python 3.11.5, parsing fails if a finalizer formats a traceback meanwhile. Hypothesis parses lambdas."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        return _parse(*arguments, **options)
    finally:
        if was_enabled:
            gc.enable()


if sys.version_info < (3, 11, 5):
    ast.parse = _parse_without_collecting


def pytest_configure(config: pytest.Config) -> None:
    janitor.watch()
    # pytest-xdist would order the groups by their number of tests, which says little about their duration.
    config.option.loadscopereorder = False
    gc.set_threshold(20_000)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_auto_num_workers(config: pytest.Config) -> int:
    """Choose the workers for ``-n auto``. Quick tests mostly compute, and cluster tests mostly wait."""
    cpus = len(os.sched_getaffinity(0))
    return min(12, cpus + 1 if config.getoption("tier") == "quick" else 3 * cpus)


def pytest_itemcollected(item: pytest.Item) -> None:
    """Run a file's tests on one worker, so that its servers and caches are set up once. Cluster tests take too long."""
    is_placed = item.get_closest_marker("xdist_group") or item.get_closest_marker("cluster")
    if item.config.pluginmanager.hasplugin("xdist") and not is_placed:
        item.add_marker(pytest.mark.xdist_group("-".join(item.path.relative_to(TESTS).with_suffix("").parts)))


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Keep groups on one worker, and order the tests: the quick tier for early results, the others for an early end."""
    for item in items:
        _keep_group(item)
    if config.getoption("tier") == "quick":
        # One worker runs the smoke test, while the others begin with the code that does no I/O.
        items.sort(key=lambda item: (item.get_closest_marker("smoke") is None, PURE.isdisjoint(item.path.parents)))
        return
    # Short tests fill the end. The platforms of tests/system/e2e stop when a worker leaves that package.
    items.sort(key=lambda item: (item.get_closest_marker("cluster") is None, SYSTEM not in item.path.parents))
    items.sort(key=lambda item: END_TO_END not in item.path.parents)
    # The examples install an operator for all namespaces, which would also manage the clusters that other tests share.
    items.sort(key=lambda item: item.path != END_TO_END / "installation/test_examples.py")


def _keep_group(item: pytest.Item) -> None:
    """Make pytest-xdist's groups work.

    pytest-xdist 3.8 records a test's group in ``Item._nodeid``, which pytest 9.2 no longer reads. Without this, each
    test of a group could run on a different worker and start its own platform.
    """
    noted = getattr(item, "_nodeid", item.nodeid)
    if noted != item.nodeid:
        from _pytest.nodeid import coerce_node_id

        item._id = coerce_node_id(noted)  # type: ignore[attr-defined]


def pytest_collection_finish() -> None:
    """Exempt the collected tests and imported modules from garbage collection, which would scan them repeatedly."""
    gc.freeze()
    os.umask(UMASK)
