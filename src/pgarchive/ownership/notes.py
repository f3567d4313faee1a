"""Local files about the ownership of the archive.

The *origin* is a file in the data directory, so replicas get it with their copy. It answers whether this data may have
written to an archive before archives had records:

* no file: the data is older than records, and no program that knows them has started it yet;
* a cluster and a location: the data is older, and was configured with this archive when such a program first saw it;
* empty: the data is new, or a copy of another cluster's.

The *verdict* is a file next to the data directory. It exists while there is something to report.

The *tenure* is another such file. It lets the owner outlive a record that a bucket's rule has expired.
"""

from __future__ import annotations

import json
import re
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path

from pgarchive.names import STATE_DIRECTORY
from pgarchive.ownership.record import Cluster
from pgarchive.system.durability import write_whole

ORIGIN, VERDICT, TENURE = "pgarchive.origin", "ownership.json", "tenure.json"
_CLUSTER_NAME = re.compile(r"^cluster_name = '(.*)'$", re.MULTILINE)


@dataclass(frozen=True)
class Tenure:
    """A volume's experience with an archive."""

    admitted_by: str = ""
    """``Cluster.incarnation`` of the owner in the record that last let it write."""
    rival_since: float | None = None
    """The store's Unix time of the first heartbeat of a twin that it saw as a primary."""
    barred: bool = False
    """True if it was replaced by a twin, or ran beside one."""


def note_new_data(data: Path) -> None:
    """Record that a new cluster begins with this data."""
    write_whole(data / ORIGIN, "", synced=True)


def note_existing_data(data: Path, cluster: Cluster, location: str) -> None:
    """Record the archive of data without an origin. Call this before Patroni rewrites ``cluster_name``."""
    if not (data / "PG_VERSION").exists() or (data / ORIGIN).exists():
        return
    try:
        names = _CLUSTER_NAME.findall((data / "postgresql.conf").read_text(errors="replace"))
    except FileNotFoundError:
        names = []
    is_copied_volume = bool(names) and cluster.name not in names
    write_whole(data / ORIGIN, "" if is_copied_volume else _origin(cluster, location), synced=True)


def predates_records(data: Path, cluster: Cluster, location: str) -> bool:
    """True if this cluster may have written this data's WAL to the location before archives had records."""
    try:
        return (data / ORIGIN).read_text() == _origin(cluster, location)
    except FileNotFoundError:
        return True


def _origin(cluster: Cluster, location: str) -> str:
    return f"{cluster}\n{location}\n"


def note_verdict(data: Path, verdict: dict[str, str]) -> None:
    """Store ``conflict`` or ``warning`` for the status. A full volume must not stop archiving, so it never fails."""
    file = data.parent / STATE_DIRECTORY / VERDICT
    with suppress(OSError):
        if not verdict:
            file.unlink(missing_ok=True)
        elif verdict != read_verdict(data):
            file.parent.mkdir(exist_ok=True)
            write_whole(file, json.dumps(verdict), synced=True)


def read_verdict(data: Path) -> dict[str, str]:
    """Return the last verdict; empty if the cluster is the archive's only writer."""
    try:
        return dict(json.loads((data.parent / STATE_DIRECTORY / VERDICT).read_text()))
    except (OSError, ValueError):
        return {}


def note_tenure(data: Path, cluster: Cluster, location: str, tenure: Tenure) -> None:
    """Store the tenure of a volume with data. Like :func:`note_verdict`, it never fails."""
    if (data / "PG_VERSION").exists() and tenure != read_tenure(data, cluster, location):
        with suppress(OSError):
            (data.parent / STATE_DIRECTORY).mkdir(exist_ok=True)
            stored = {_origin(cluster, location): asdict(tenure)}
            write_whole(data.parent / STATE_DIRECTORY / TENURE, json.dumps(stored), synced=True)


def read_tenure(data: Path, cluster: Cluster, location: str) -> Tenure:
    """Return an empty tenure if the volume's is about another cluster or location."""
    try:
        return Tenure(**json.loads((data.parent / STATE_DIRECTORY / TENURE).read_text())[_origin(cluster, location)])
    except (OSError, ValueError, KeyError, TypeError):
        return Tenure()
