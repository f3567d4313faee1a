"""Patroni's callback for role changes and for the start of a clone (spec instance 1.21).

On Kubernetes, Patroni itself labels the pods and fills the Endpoints, so the callback plays no part in routing. It runs
the user's callback. After a promotion it also refreshes the statistics in the background, the passwords that the pods
log in with, and the objects of post-init.
"""

from __future__ import annotations

import logging
import os
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path

import psycopg

from pgarchive.system.stall import StallLimit
from pgherd_instance.jobs import promotion_report
from pgherd_instance.jobs.bootstrap import post_init
from pgherd_instance.jobs.upgrade import finish
from pgherd_instance.postgres import connection, passwords, replay, sessions, shared_segment
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.postgres.restarts import repeat_after_restart
from pgherd_instance.system import supervision
from pgherd_instance.system.errors import InstanceError

logger = logging.getLogger(__name__)

END_OF_RECOVERY = 3600.0
"""Seconds without progress of the replay before a promotion. A query can block it. Patroni stops this program if the
role changes again."""
SETUP_PAUSES = (0.0, 2.0, 10.0, 60.0)
"""Seconds before each attempt."""


def on_role_change(arguments: Sequence[str]) -> int:
    """``HUMAN_ROLE COMMAND... ACTION ROLE SCOPE``. Return the exit status."""
    human_role, command, event = arguments[0], list(arguments[1:-3]), list(arguments[-3:])
    action, role, _ = event
    theirs = {name: value for name, value in os.environ.items() if name != "PGOPTIONS"}
    status = subprocess.run([*command, *event], env=theirs).returncode if command and command != ["true"] else 0
    if status:
        logger.warning("the user's callback exited with status %d", status)
    if role == "standby_leader":
        supervision.schedule_backup_check()
    # Patroni before 4.0 says master.
    if action not in {"on_start", "on_role_change"} or role not in {"primary", "master"}:
        return status
    layout, conninfo = InstanceLayout.configured(connection.patroni()), sessions.local()
    is_promotion = action == "on_role_change"
    if is_promotion:
        _wait_for_primary(conninfo, layout.data)
        promotion_report.report(layout.data, connection.member_name(), conninfo)
        shared_segment.complete(conninfo, layout.data)
    if finish.is_due(layout):
        finish.request_backup(layout)
        _begin("finish-upgrade")
    elif is_promotion:
        _begin("analyze")
    _begin("mend-indexes")
    if not is_promotion:
        # The check after post-init may have come before the leader lock, and only the leader takes the first backup.
        supervision.schedule_backup_check()
    if is_promotion and not repeat_after_restart(conninfo, lambda: _set_up(human_role, conninfo)):
        return 1
    return status


def _set_up(human_role: str, conninfo: str) -> bool:
    """Repeat the setup while it has problems, such as a lock timeout. Return True once it has none."""
    for pause in SETUP_PAUSES:
        time.sleep(pause)
        result = _try_setup(human_role, conninfo)
        supervision.schedule_backup_check()
        post_init.publish(result)
        if not result.problems:
            return True
    return False


def _try_setup(human_role: str, conninfo: str) -> post_init.Result:
    """Reset the passwords and create the helper objects."""
    problem = ""
    try:
        passwords.keep(conninfo, connection.roles())
    except psycopg.Error as error:
        problem = f"cannot check the superuser and replication passwords: {sessions.message(error)}"
    result = post_init.try_all(human_role, conninfo)
    if problem:
        result.problems.setdefault("postgres", []).append(problem)
    return result


def _begin(name: str) -> None:
    """Start one of our commands in a separate session, because Patroni kills this callback for a newer event."""
    command = [sys.executable, "-m", "pgherd_instance", name]
    subprocess.Popen(command, stdin=subprocess.DEVNULL, start_new_session=True)


def _wait_for_primary(conninfo: str, data: Path) -> None:
    """Wait until the server accepts writes. Raises InstanceError if its recovery stalls."""
    limit = StallLimit(END_OF_RECOVERY, lambda: replay.current_segment(data))
    began = time.monotonic()
    while not limit.is_reached():
        try:
            with sessions.connect(conninfo) as server:
                if not sessions.value(server, sessions.IS_REPLICA):
                    return
        except psycopg.OperationalError as error:
            logger.info("waiting for the server: %s", str(error).strip())
        time.sleep(min(0.5, 0.05 + (time.monotonic() - began) / 4))
    raise InstanceError(f"the server is still in recovery, and has replayed nothing for {END_OF_RECOVERY:.0f} s")
