"""Makes standbys keep WAL until it is archived, adds the tags about archives, and passes on their settings.

With ``archive_mode = on``, a standby removes unarchived WAL, at the latest when it is promoted. WAL that a failed
primary had not archived is then lost, and no restore can cross the gap. With ``always``, a standby also calls the
archive command; its archiver normally leaves the upload to the primary (``pgarchive.archiver.standby``). The dynamic
configuration still says ``on``, because members with other images may read it. ``off`` stays off.

The tags come from :mod:`pgherd_instance.jobs.backup.archive_status`, :mod:`pgherd_instance.jobs.copy.copy_progress` and
:mod:`pgherd_instance.jobs.log_shipping.report`.
"""

from __future__ import annotations

import _thread
import contextlib
import os
import signal
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from pgarchive.copy.state import State
from pgherd_instance.config import archive_updates
from pgherd_instance.jobs.backup import archive_status
from pgherd_instance.jobs.copy import copy_progress
from pgherd_instance.postgres import recovery_report
from pgherd_instance.system.patching import Original
from pgherd_instance.system.supervision import COPY_ENVIRONMENT, LOG_ENVIRONMENT, WAKE, WAL_ENVIRONMENT
from pgherd_instance.system.volume import VolumeLayout
from pgjobs.member_settings import MANIFEST, RETENTION, SECTION, unpacked


class Updates:
    """Gives the archive's programs the retention and the manifest from the dynamic configuration."""

    def __init__(self) -> None:
        self._written: tuple[object, object] | None = None

    def write(self, ha: Any) -> None:
        """Write them if they have changed. After a failure, the next cycle tries again."""
        settings = ha.state_handler.config.get(SECTION) or {}
        retention, manifest = present = settings.get(RETENTION), settings.get(MANIFEST)
        own, copy = os.environ.get(WAL_ENVIRONMENT), os.environ.get(COPY_ENVIRONMENT)
        if not own or present == self._written or not ha.patroni.config.dynamic_configuration:
            return
        with contextlib.suppress(OSError):
            archive_updates.apply_retention(Path(own), Path(copy) if copy else None, retention)
            if manifest and unpacked(manifest) != archive_updates.noted_manifest(Path(own)):
                archive_updates.note_manifest(Path(own), manifest)
                if ha.is_leader():
                    VolumeLayout(Path(ha.state_handler.data_dir)).check_needed.touch()
            self._written = present


UPDATES = Updates()


def archive_on_standbys(parameters: dict[str, Any], _section: Mapping[str, Any]) -> None:
    archive_status.switched_off = bool(os.environ.get(WAL_ENVIRONMENT)) and parameters.get("archive_mode") == "off"
    if os.environ.get(WAL_ENVIRONMENT) and parameters.get("archive_mode") == "on":
        parameters["archive_mode"] = "always"


def publish_when_woken(initialize: Original, ha: Any, *arguments: Any) -> None:
    """Start a cycle at the supervisor's signal, so that the end of a backup does not wait for ``loop_wait``."""
    initialize(ha, *arguments)
    # The handler may interrupt the main thread while that holds the lock of the event which it must set.
    signal.signal(WAKE, lambda *_: _thread.start_new_thread(ha.wakeup, ()))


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
