"""``record-archived-end``: tells the operator that the archive has the last commit of a deleted cluster.

It runs after the primary has shut down. Without this record, a deletion that no person has confirmed keeps the volumes.

Invariant: the record is written only after the store has shown a backup and all WAL up to the shutdown. Any later
leader changes :data:`~pgjobs.keys.WAL_END`, which voids it.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Mapping, Sequence
from pathlib import Path

from pgarchive.catalog import Found, directories_of, read_catalog
from pgarchive.choose import Target
from pgarchive.codec.key_variables import KEYS
from pgarchive.control_file import ControlFile
from pgarchive.errors import ArchiveError
from pgarchive.names import Segment
from pgarchive.system import environment
from pgherd_instance.config.archive_settings import FROM_ARCHIVE
from pgherd_instance.config.own_archive import DIRECTORY
from pgherd_instance.config.wal_environment import BUCKETS_DIRECTORY
from pgherd_instance.dcs.kubernetes_api import Api, ApiError
from pgherd_instance.postgres import connection
from pgjobs.keys import ARCHIVED_END, WAL_END

logger = logging.getLogger(__name__)


def main(_: Sequence[str]) -> int:
    """Write the record if the cluster is being deleted. Errors are logged."""
    configuration = connection.patroni()
    section, api = configuration["postgresql"].get(FROM_ARCHIVE), Api.of(configuration)
    try:
        if section and api is not None and _has_lost_its_statefulset(api):
            _record(api, environment.enter(Path(section["environment"])), connection.data())
    except (ApiError, ArchiveError, OSError) as error:
        logger.warning("cannot tell whether the archive has the last commit: %s", error)
    return 0


def _has_lost_its_statefulset(api: Api) -> bool:
    pod = api.metadata(f"pods/{api.member}") or {}
    return bool(pod.get("deletionTimestamp")) and not pod.get("ownerReferences")


def _record(api: Api, variables: Mapping[str, str], data: Path) -> None:
    path = f"endpoints/{api.scope}" if api.settings.get("use_endpoints") else f"configmaps/{api.scope}-leader"
    lock = api.metadata(path) or {}
    end = (lock.get("annotations") or {}).get(WAL_END, "")
    if doubt := _doubt(variables, data, int(end)) if end.isdecimal() else "the position of the shutdown is unknown":
        logger.warning("the archive cannot replace this volume: %s", doubt)
    else:
        api.patch(path, annotations={ARCHIVED_END: end}, resourceVersion=lock["resourceVersion"])


def _doubt(variables: Mapping[str, str], data: Path, end: int) -> str:
    """Say why a recovery may lack something that was committed before ``end``. Raises ArchiveError, OSError."""
    if any(data.glob("base/*/*_init")):
        return "it has unlogged tables"
    if any(name.startswith(KEYS) and value for name, value in variables.items()):
        return "the archive's key may be deleted together with the cluster"
    found = read_catalog(directories_of(variables)).find(Target())
    if not isinstance(found, Found):
        return found.reason
    if (directory := variables.get(DIRECTORY)) and not _is_apart(directory):
        return f"{directory} may be deleted together with the cluster"
    contents, choice = found.directory.contents, found.choice
    last = Segment.at(end, ControlFile.read(data).timeline, contents.segment_size)
    run = contents.run_of(choice.chain[-1], contents.runs(choice.timeline))
    is_reached = choice.timeline.number == last.timeline and run is not None and last.number in run.numbers
    return choice.doubt if is_reached and last in contents.segments else f"no backup leads to {last}"


def _is_apart(directory: str) -> bool:
    """True for a directory that stands for a bucket. Any other may be on a volume of the pod."""
    buckets = os.environ.get(BUCKETS_DIRECTORY)
    return bool(buckets and directory.startswith(buckets))
