"""The commands of Spilo and of the releases before :mod:`pgjobs`. Each is translated into a request.

``/scripts/inplace_upgrade.py MEMBERS`` is Spilo's interface (spec lifecycle 6.4): ``PGVERSION`` is the target version.
It works in the foreground, and returns just before the old server stops.
"""

from __future__ import annotations

import argparse
import json
import logging
import os
import sys
from collections.abc import Sequence

import msgspec

import pgjobs
from pgherd_instance.jobs import caller, main, runner
from pgherd_instance.system.errors import InstanceError
from pgjobs import Goal, Phase, Request
from pgjobs.cutover import CutoverArguments, RestoreArguments, UpgradeArguments
from pgjobs.earlier_reports import TRANSFER_MODES
from pgjobs.transfer import TransferRequest

logger = logging.getLogger(__name__)


def upgrade(arguments: Sequence[str]) -> int:
    """Return 0 if the work continues on its own or is unnecessary, 1 if it is refused. Usage errors exit with 2."""
    request = _upgrade_request(_options(arguments))
    if not request.arguments:
        main.handle(request)
        return 0
    caller.become_owner()
    job = runner.Job(request)
    if not runner.run(job, main.load(main.JOBS[request.kind])):
        logger.warning("an upgrade of this member is already being prepared")
    return 1 if job.report is None or job.report.phase is Phase.FAILED else 0


def _options(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="inplace_upgrade.py")
    parser.add_argument("members", type=int, nargs="?", default=0)
    parser.add_argument("--check", action="store_true", help="only run the checks")
    parser.add_argument("--no-way-back", action="store_true", help="keep no previous data for a rollback")
    parser.add_argument("--past", metavar="TIME", help="restore to this time from the archive instead of upgrading")
    parser.add_argument("--no-server", action="store_true", help="with --past: no member has a running server")
    parser.add_argument("--logical", action="store_true", help="upgrade by logical replication")
    parser.add_argument("--wait", action="store_true", help="wait for --go, and for the poolers to pause")
    parser.add_argument("--go", action="store_true", help="let a waiting upgrade switch to the new version")
    parser.add_argument("--copy", action="store_true", help="on a replica: copy the new version before the switch")
    parser.add_argument("--give-up", action="store_true", help="cancel the preparation; nothing changes")
    parser.add_argument("--back", action="store_true", help="roll back a logical upgrade")
    parser.add_argument("--confirm", action="store_true", help="remove the previous data that this member keeps")
    return parser.parse_args(arguments)


def _upgrade_request(options: argparse.Namespace) -> Request:
    if options.confirm:
        return Request(kind=pgjobs.DELETE_PREVIOUS_DATA)
    if options.give_up or options.go:
        return Request(kind=pgjobs.UPGRADE, goal=Goal.CANCEL if options.give_up else Goal.PAUSE)
    version = os.environ.get("PGVERSION", "").partition(".")[0]
    if not version.isdecimal():
        raise InstanceError("PGVERSION is not a major version")
    chosen = {pgjobs.RESTORE: options.past, pgjobs.ROLLBACK: options.back, pgjobs.COPY: options.copy}
    kind = next(filter(chosen.get, chosen), pgjobs.UPGRADE)
    goal = Goal.PAUSE if options.wait else Goal.SWITCH
    if options.no_server or options.copy or (options.logical and options.wait):
        goal = Goal.PREPARE
    arguments: CutoverArguments
    if kind == pgjobs.RESTORE:
        arguments = RestoreArguments(
            version=version, members=options.members, time=options.past, no_server=options.no_server
        )
    else:
        arguments = UpgradeArguments(
            version=version, members=options.members, logical=options.logical, rollback=not options.no_way_back
        )
    job = os.environ.get("PGHERD_OPERATION", "")
    return Request.of(kind, arguments, id=job, goal=Goal.CHECK if options.check else goal)


def transfer(arguments: Sequence[str]) -> int:
    """``transfer MODE`` reads the arguments as JSON from standard input, and prints the result as JSON."""
    if not arguments or arguments[0] not in TRANSFER_MODES:
        raise InstanceError("usage: transfer check|compare|start|abandon")
    try:
        given = msgspec.json.decode(sys.stdin.read(), type=TransferRequest)
    except msgspec.MsgspecError:
        raise InstanceError("standard input must be a JSON object with the keys id and url") from None
    request = given.as_job(TRANSFER_MODES[arguments[0]])
    result = main.handle(request)
    sys.stdout.write("" if request.kind == pgjobs.TRANSFER else json.dumps(result))
    return 0
