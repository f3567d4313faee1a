"""Puts the faults that a primary has found on the pod, where the operator reads them for the cluster's status."""

from __future__ import annotations

import json
import logging
from collections.abc import Mapping, Sequence
from pathlib import Path

from pgherd_instance.postgres import connection
from pgherd_instance.system import lock, supervision, user, whole_files
from pgjobs.keys import PREFIX

logger = logging.getLogger(__name__)

MOST = 20
"""Maximum number of databases in an annotation. The log has all."""
REPORTED, LONGEST = 5, 300
"""Problems of one database in an annotation, and characters of each."""


def report(annotation: str, problems: Mapping[str, Sequence[str]]) -> None:
    """Log database → its problems, and publish the first ones."""
    for database, reasons in problems.items():
        logger.error("%s: database %s: %s", annotation.rpartition("/")[2], database, "; ".join(reasons))
    short = {database: [reason[:LONGEST] for reason in reasons[:REPORTED]] for database, reasons in problems.items()}
    publish(annotation, short)


def publish(annotation: str, faults: Mapping[str, Sequence[str]]) -> None:
    """Publish database → its faults. Removes an earlier annotation if there are none."""
    if not supervision.patroni_file().exists() or not (faults or exist(annotation)):
        return
    # Imported on demand: it takes half a second, and normally there are no faults.
    from pgherd_instance.dcs.client import Dcs

    user.become_owner(supervision.patroni_file())
    file, shown = _file(annotation), dict(list(faults.items())[:MOST])
    with lock.locked(file.with_name("lock")):
        whole_files.write(file, json.dumps(shown))
        Dcs(connection.patroni()).annotate(annotation, shown)
        if not shown:
            file.unlink()


def exist(annotation: str) -> bool:
    """True if the last report with this annotation had a fault."""
    return _file(annotation).exists()


def _file(annotation: str) -> Path:
    marker = supervision.unpublished_annotations(supervision.patroni_file())
    return marker.with_name(f"{annotation.removeprefix(PREFIX)}.json")
