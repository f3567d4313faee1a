"""``foreground_job.py MEMBERS [OPTIONS]``: runs one job in a test's pod, and ends with it.

``PGVERSION`` is the version of the request, and ``PGHERD_OPERATION`` its id. A pod of an earlier version runs its own
script instead, which has the same options.
"""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Sequence
from pathlib import Path

import pgherd_instance


def parse(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser()
    parser.add_argument("members", type=int)
    parser.add_argument("--check", action="store_true", help="only run the checks")
    parser.add_argument("--no-way-back", action="store_true", help="keep no previous data for a rollback")
    parser.add_argument("--past", metavar="TIME", help="restore to this time from the archive instead of upgrading")
    parser.add_argument("--no-server", action="store_true", help="with --past: no member has a running server")
    parser.add_argument("--logical", action="store_true", help="upgrade by logical replication")
    parser.add_argument("--wait", action="store_true", help="wait for --go, and for the poolers to pause")
    parser.add_argument("--go", action="store_true", help="let a waiting upgrade switch to the new version")
    parser.add_argument("--copy", action="store_true", help="on a replica: copy the new version before the switch")
    parser.add_argument("--give-up", action="store_true", help="cancel the preparation")
    parser.add_argument("--back", action="store_true", help="roll back a logical upgrade")
    parser.add_argument("--confirm", action="store_true", help="delete the previous data that this member keeps")
    return parser.parse_args(arguments)


def run(arguments: Sequence[str]) -> int:
    # The first releases lack these modules.
    import pgjobs
    from pgherd_instance.jobs import main, spilo_command
    from pgherd_instance.jobs.runner import Job
    from pgherd_instance.postgres.data_directory import identifier
    from pgjobs import Goal, Request
    from pgjobs.cutover import CutoverArguments, DeletionArguments, RestoreArguments, UpgradeArguments

    options = parse(arguments)
    if options.confirm:
        layout = Job(Request(kind=pgjobs.DELETE_PREVIOUS_DATA)).layout
        kept = tuple(identifier(layout, one) for one in layout.all_previous())
        main.handle(Request.of(pgjobs.DELETE_PREVIOUS_DATA, DeletionArguments(identifiers=kept)))
        return 0
    if options.give_up or options.go:
        main.handle(Request(kind=pgjobs.UPGRADE, goal=Goal.CANCEL if options.give_up else Goal.PAUSE))
        return 0
    chosen = {pgjobs.RESTORE: options.past, pgjobs.ROLLBACK: options.back, pgjobs.COPY: options.copy}
    kind = next(filter(chosen.get, chosen), pgjobs.UPGRADE)
    goal = Goal.PAUSE if options.wait else Goal.SWITCH
    if options.no_server or options.copy or (options.logical and options.wait):
        goal = Goal.PREPARE
    version, members = os.environ["PGVERSION"], options.members
    given: CutoverArguments
    if kind == pgjobs.RESTORE:
        given = RestoreArguments(version=version, members=members, time=options.past, no_server=options.no_server)
    else:
        keeps = not options.no_way_back
        given = UpgradeArguments(version=version, members=members, logical=options.logical, rollback=keeps)
    job = os.environ.get("PGHERD_OPERATION", "")
    return spilo_command.run(Request.of(kind, given, id=job, goal=Goal.CHECK if options.check else goal))


if __name__ == "__main__":
    is_current = Path(pgherd_instance.__file__).with_name("jobs").joinpath("spilo_command.py").exists()
    if not is_current:
        script = f"{os.environ['PGHERD_POD_ROOT']}/scripts/inplace_upgrade.py"
        os.execv(sys.executable, [sys.executable, script, *sys.argv[1:]])
    from pgherd_instance import __main__ as commands
    from pgherd_instance.system import program

    commands.COMMANDS["foreground-job"] = "__main__:run"
    program.run(lambda: commands.main(["foreground-job", *sys.argv[1:]]))
