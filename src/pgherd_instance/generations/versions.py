"""The archives of a cluster that was upgraded. Each major version has its own directory, ``…/wal/VERSION``."""

from __future__ import annotations

import logging
import re
from collections.abc import Iterable, Iterator, Mapping

from pgarchive.archive import open_archive, read_contents
from pgarchive.choose import Impossible, Target, choose
from pgarchive.errors import ArchiveError
from pgarchive.ownership.record import without_version as without_version
from pgherd_instance.config import wal_environment
from pgherd_instance.postgres import connection

logger = logging.getLogger(__name__)

_PREFIX = re.compile(r"WAL[GE]_\w*PREFIX")


def directories(variables: Mapping[str, str], majors: Iterable[int]) -> Iterator[Mapping[str, str]]:
    """Yield the variables for the directory of each version. Yields nothing if the prefix names a version itself."""
    for name, prefix in variables.items():
        if _PREFIX.fullmatch(name) and prefix.rstrip("/").endswith("/wal"):
            versions = ({**variables, name: f"{prefix.rstrip('/')}/{major}"} for major in majors)
            yield from filter(wal_environment.has_directory, versions)


def newer_at(variables: Mapping[str, str], target: Target) -> int:
    """Return the major version that the cluster ran at the target, if it is higher than this pod's; otherwise 0.

    Unless the rollback is recorded (:mod:`pgarchive.absence`), the older archive also covers that time, without its
    writes.
    """
    own = int(connection.major())
    installed = (int(path.name) for path in connection.programs().parents[1].glob("[0-9][0-9]"))
    for major in range(max(installed, default=own), own, -1):
        for candidate in directories(variables, [major]):
            try:
                answer = choose(read_contents(open_archive(candidate)), target)
            except ArchiveError as error:
                logger.warning("cannot tell whether the cluster ran PostgreSQL %d: %s", major, error)
                continue
            if not isinstance(answer, Impossible):
                return major
    return 0
