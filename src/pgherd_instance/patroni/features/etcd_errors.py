"""Members report why they cannot use etcd (:mod:`pgherd_instance.dcs.etcd_problem`)."""

from __future__ import annotations

import sys
from typing import Any

from pgherd_instance.dcs import etcd_problem
from pgherd_instance.patroni.features.etcd_mismatch import Mismatch
from pgherd_instance.postgres import connection
from pgherd_instance.system.patching import Original, wrap


def install() -> None:
    etcd_problem.begin(connection.patroni())
    for target in etcd_problem.MEMBER_LISTS:
        wrap(target, etcd_problem.note_failure)


def report_error(handle: Original, ha: Any) -> Any:
    error, ha.etcd_failed = sys.exception(), True
    if etcd_problem.current:
        etcd_problem.current.conclude(failed=True, cause=error.value if isinstance(error, Mismatch) else "")
    return handle(ha)


def report_cycle(cycle: Original, ha: Any) -> Any:
    ha.etcd_failed = False
    message = cycle(ha)
    if etcd_problem.current and not ha.etcd_failed:
        etcd_problem.current.conclude(failed=False)
    return message
