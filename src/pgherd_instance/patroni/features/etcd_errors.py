"""Members report why they cannot use etcd (:mod:`pgherd_instance.dcs.etcd_problem`)."""

from __future__ import annotations

import sys
from typing import Any

import patroni.postgresql  # noqa: F401 - it and patroni.ha import each other, and only this order works
from patroni.ha import Ha

from pgherd_instance.dcs import etcd_problem
from pgherd_instance.patroni.features.etcd_mismatch import Mismatch
from pgherd_instance.postgres import connection


def install() -> None:
    """Patch Patroni before it starts."""
    problem = etcd_problem.watch(connection.patroni())
    if problem is None:
        return
    handle, cycle = Ha._handle_dcs_error, Ha.run_cycle

    def handle_and_report(self: Any) -> Any:
        error, self.etcd_failed = sys.exception(), True
        problem.conclude(failed=True, cause=error.value if isinstance(error, Mismatch) else "")
        return handle(self)

    def run_and_report(self: Any) -> Any:
        self.etcd_failed = False
        message = cycle(self)
        if not self.etcd_failed:
            problem.conclude(failed=False)
        return message

    Ha._handle_dcs_error, Ha.run_cycle = handle_and_report, run_and_report
