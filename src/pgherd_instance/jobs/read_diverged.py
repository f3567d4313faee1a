"""``/scripts/read_diverged.sh NAME PROGRAM [ARGUMENT…]``: runs ``psql`` or ``pg_dump`` on a copy of diverged data.

The copy has a private, read-only server for that time.
"""

from __future__ import annotations

import logging
import subprocess
from collections.abc import Sequence
from pathlib import Path

from pgherd_instance.jobs import caller
from pgherd_instance.postgres import connection, postmaster, replay
from pgherd_instance.postgres.private_settings import PORT
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system import tablespaces
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.volume import major_of

PROGRAMS = ("psql", "pg_dump", "pg_dumpall")


def main(arguments: Sequence[str]) -> int:
    """Return the program's exit status. Raises InstanceError."""
    layout = InstanceLayout.configured(connection.patroni())
    caller.become_owner()
    logging.disable(logging.INFO)  # the output is the program's
    if len(arguments) < 2 or arguments[1] not in PROGRAMS:
        raise InstanceError(f"pass the name of the copy, then one of {', '.join(PROGRAMS)} with its arguments")
    name, program, *options = arguments
    copies = {copy.name: copy for copy in layout.diverged.glob("*") if major_of(copy)}
    if (copy := copies.get(name)) is None:
        raise InstanceError(f"this member has no copy {name}. It has: {', '.join(sorted(copies)) or 'none'}")
    if not layout.has(major := major_of(copy)):
        raise InstanceError(f"the copy {name} needs PostgreSQL {major}, which this image lacks")
    if postmaster.find(copy) is not None:
        raise InstanceError(f"another command reads the copy {name}. Wait until it has ended")
    programs, settings = layout.bin_dir(major), _settings(copy)
    with replay.private_server(copy, programs, settings, layout.environment(), locks_all_tables=True) as socket:
        login = {"PGHOST": socket, "PGPORT": PORT, "PGUSER": layout.superuser.name, "PGCLIENTENCODING": "UTF8"}
        command = [layout.program(major, program), *options]
        return subprocess.run(command, env={**layout.environment(), **login}, check=False).returncode


def _settings(copy: Path) -> dict[str, str]:
    """The server shares the pod's memory."""
    settings = {
        "default_transaction_read_only": "on",
        "autovacuum": "off",
        "shared_buffers": "16MB",
        "log_min_messages": "fatal",
    }
    return settings | ({"allow_in_place_tablespaces": "on"} if tablespaces.exist(copy) else {})
