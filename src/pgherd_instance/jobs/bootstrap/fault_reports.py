"""Puts the faults that a primary has found on the pod, where the operator reads them for the cluster's status.

They are stored first. If the API server does not take them, the supervisor runs ``publish-findings`` until it does.
"""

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
    if not connection.patroni_file().exists() or not (faults or exist(annotation)):
        return
    user.become_owner(connection.patroni_file())
    with lock.locked(_unpublished().with_name("lock")):
        _unpublished().touch()
        whole_files.write(_file(annotation), json.dumps(dict(list(faults.items())[:MOST])))
    main(())


def exist(annotation: str) -> bool:
    """True if the annotation is set, or is about to change."""
    return _file(annotation).exists()


def main(_: Sequence[str]) -> int:
    """``publish-findings``: return 0 if the annotations match the stored faults."""
    # Imported on demand: it takes half a second, and normally there are no faults.
    from pgherd_instance.dcs.client import Dcs

    dcs = Dcs(connection.patroni())
    with lock.locked(_unpublished().with_name("lock")):
        for file in sorted(_unpublished().parent.glob("*.json")):
            faults = json.loads(file.read_text())
            if not dcs.annotate(PREFIX + file.stem, faults):
                return 1
            if not faults:
                file.unlink()
        _unpublished().unlink(missing_ok=True)
    return 0


def _unpublished() -> Path:
    return supervision.unpublished_faults(connection.patroni_file())


def _file(annotation: str) -> Path:
    return _unpublished().with_name(f"{annotation.removeprefix(PREFIX)}.json")
