"""Makes standbys keep WAL until it is archived, and adds the tags about archives and copies.

With ``archive_mode = on``, a standby removes unarchived WAL, at the latest when it is promoted. WAL that a failed
primary had not archived is then lost, and no restore can cross the gap. With ``always``, a standby also calls the
archive command; its archiver normally leaves the upload to the primary (``pgarchive.archiver.standby``). The dynamic
configuration still says ``on``, because members with other images may read it. ``off`` stays off.

The tags come from :mod:`pgherd_instance.jobs.backup.archive_status`, :mod:`pgherd_instance.jobs.copy.copy_progress` and
:mod:`pgherd_instance.jobs.log_shipping.report`.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from pgarchive.copy.state import State
from pgherd_instance.jobs.backup import archive_status
from pgherd_instance.jobs.copy import copy_progress
from pgherd_instance.postgres import recovery_report
from pgherd_instance.system.supervision import COPY_ENVIRONMENT, LOG_ENVIRONMENT, WAL_ENVIRONMENT
from pgherd_instance.system.volume import VolumeLayout


def archive_on_standbys(parameters: dict[str, Any], _section: Mapping[str, Any]) -> None:
    archive_status.switched_off = bool(os.environ.get(WAL_ENVIRONMENT)) and parameters.get("archive_mode") == "off"
    if os.environ.get(WAL_ENVIRONMENT) and parameters.get("archive_mode") == "on":
        parameters["archive_mode"] = "always"


def tags(ha: Any) -> dict[str, Any]:
    data = Path(ha.state_handler.data_dir)
    variables = os.environ.get(WAL_ENVIRONMENT)
    facts = archive_status.tag(data) | archive_status.key_in(Path(variables)) if variables else {}
    own: dict[str, Any] = {archive_status.TAG: facts, copy_progress.TAG: copy_progress.read(data)}
    own[copy_progress.SPACE_TAG] = copy_progress.space_needed(data)
    own[recovery_report.TAG] = recovery_report.read(data)
    with contextlib.suppress(OSError):
        own["namesakes"] = VolumeLayout(data).namesakes.read_text() if facts else ""
    if facts and (copy := os.environ.get(COPY_ENVIRONMENT)):
        state = State(Path(copy))
        facts["copy"] = state.report()
        with contextlib.suppress(OSError):
            own["namesakes"] = own.get("namesakes") or state.namesakes.read_text()
    if logs := os.environ.get(LOG_ENVIRONMENT):
        # Imported on demand, because most pods ship no logs.
        from pgherd_instance.jobs.log_shipping import report

        own[report.TAG] = report.read(Path(logs))
    return own
