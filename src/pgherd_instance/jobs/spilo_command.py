"""``/scripts/inplace_upgrade.py MEMBERS``, Spilo's interface for an upgrade (spec lifecycle 6.4).

``PGVERSION`` is the target version. The command works in the foreground, and returns just before the old server stops.
"""

from __future__ import annotations

import argparse
import logging
import os
from collections.abc import Sequence

from pgherd_instance.jobs import caller, main, runner
from pgherd_instance.system.errors import InstanceError
from pgjobs import UPGRADE, Goal, Phase, Request
from pgjobs.cutover import UpgradeArguments

logger = logging.getLogger(__name__)


def upgrade(arguments: Sequence[str]) -> int:
    """Return 0 if the work continues on its own or is unnecessary, 1 if it is refused. Usage errors exit with 2."""
    parser = argparse.ArgumentParser(prog="inplace_upgrade.py")
    parser.add_argument("members", type=int, nargs="?", default=0)
    members = parser.parse_args(arguments).members
    version = os.environ.get("PGVERSION", "").partition(".")[0]
    if not version.isdecimal():
        raise InstanceError("PGVERSION is not a major version")
    return run(Request.of(UPGRADE, UpgradeArguments(version=version, members=members), goal=Goal.SWITCH))


def run(request: Request) -> int:
    """Run the job in the foreground, and return the exit status."""
    caller.become_owner()
    job = runner.Job(request)
    if not runner.run(job, main.load(main.JOBS[request.kind])):
        logger.warning("an upgrade of this member is already being prepared")
    return 1 if job.report is None or job.report.phase is Phase.FAILED else 0
