"""``release-backup``: hands a kept backup back to the retention, in both stores."""

from __future__ import annotations

from pathlib import Path

from pgarchive.copy import stores
from pgarchive.errors import ArchiveError
from pgarchive.expiry.release import release
from pgarchive.system import environment
from pgherd_instance.config.archive_settings import FROM_ARCHIVE
from pgherd_instance.postgres import connection
from pgherd_instance.system.errors import InstanceError
from pgjobs import Request
from pgjobs.queries import ReleaseArguments


def answer(request: Request) -> bool:
    """Return False if no store has kept that backup. Raises InstanceError; the request can then be repeated."""
    name = request.arguments_as(ReleaseArguments).backup
    if not (section := connection.patroni()["postgresql"].get(FROM_ARCHIVE)):
        raise InstanceError("no archive is configured")
    try:
        variables = environment.enter(Path(section["environment"]))
        copy = stores.variables_of(variables)
        # The first store goes first. The other order could copy the backup again as a kept one.
        is_released = release(variables, name)
    except ArchiveError as error:
        raise InstanceError(str(error)) from None
    try:
        return bool(copy and release(copy, name)) or is_released
    except ArchiveError as error:
        raise InstanceError(f"the copy may still keep it: {stores.explain(error, copy)}. Then try again") from None
