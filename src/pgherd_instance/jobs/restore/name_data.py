"""The query ``name-data``: makes the data with a system identifier the cluster's data, for a rollback.

The operator runs this in a pod if it cannot write to the store itself. It needs only the container's variables, because
Patroni does not run while a member waits for its data.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import Any

from pgherd_instance.config.configuration import membership
from pgherd_instance.config.environment import parse, with_secret_files
from pgherd_instance.config.patroni_environment import patroni_environment
from pgherd_instance.dcs.connect import connect, in_background
from pgherd_instance.dcs.writes import Writes, writes_of
from pgherd_instance.system.errors import InstanceError
from pgjobs import Request
from pgjobs.cutover import NameDataArguments

PATIENCE = 12.0


def answer(request: Request) -> None:
    """Raises InstanceError if the argument ``identifier`` may not have been written."""
    identifier = request.arguments_as(NameDataArguments).identifier
    if not identifier.isdecimal():
        raise InstanceError("name-data needs one argument: a system identifier, as pg_controldata prints it")
    environment = parse(with_secret_files(os.environ))
    os.environ.clear()
    os.environ.update(patroni_environment(environment, bin_dir="/usr/bin"))
    try:
        writes = in_background(lambda: _write(membership(environment), identifier)).result(PATIENCE)
    except TimeoutError:
        raise InstanceError(f"cannot write the system identifier: no answer from the DCS in {PATIENCE:.0f} s") from None
    except Exception as error:  # each DCS has its own errors
        raise InstanceError(f"cannot write the system identifier to the DCS: {error}") from None
    writes.publish()


def _write(configuration: Mapping[str, Any], identifier: str) -> Writes:
    dcs = connect(configuration).result()
    writes = writes_of(dcs, configuration)
    while (cluster := dcs.get_cluster()).initialize != identifier and not writes.identify(cluster, identifier):
        pass
    return writes
