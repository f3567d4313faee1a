"""Downloads the programs of the end-to-end tests, because the network of `make kubernetes` reaches no registry.

Run it as ``python -m tests.support.host.downloads``.
"""

from __future__ import annotations

import contextlib
import tempfile
from functools import partial
from pathlib import Path

import pytest

from localkube.node import etcd
from localkube.node.packages import MAJORS
from tests.pgherd.api.scripts import program
from tests.support.clients import browser, driver_clients, example_clients
from tests.support.host.fetched import from_npm
from tests.support.servers import pgbouncer_server
from tests.support.servers.postgresql_server import binaries, package_cache


def main() -> None:
    for name in ("helm", "kubectl"):
        program(name)
    for major in MAJORS:
        binaries(major)
    etcd.ensure_etcd(package_cache())
    pgbouncer_server.program()
    with tempfile.TemporaryDirectory() as folder:
        # A build leaves its dependencies in the toolchain's cache.
        builds = [partial(example_clients.build, language, Path(folder)) for language in ("go", "java")]
        packages = [partial(from_npm, package) for package in (driver_clients.NODE_PG, browser.AXE)]
        for download in (driver_clients.jdbc, *packages, *builds):
            with contextlib.suppress(pytest.skip.Exception):  # the tests say what is missing
                download()


if __name__ == "__main__":
    main()
