"""Replays the archive's tail before a promotion (:mod:`pgherd_instance.jobs.promotion`).

Patroni's setting ``pre_promote`` would do, but a value in patroni.yml hides a user's fencing script in the dynamic
configuration. Starting a program would also delay every failover, so the running archiver is asked first.
"""

from __future__ import annotations

import logging
import os
import sys
from pathlib import Path
from typing import Any

from pgarchive.archiver.ask import ask
from pgherd_instance.system.patching import Original
from pgherd_instance.system.supervision import ARCHIVER_SOCKET
from pgherd_instance.system.volume import VolumeLayout

logger = logging.getLogger(__name__)

AFTER_STREAMING, OTHERWISE = 0.5, 10.0
"""Seconds for the archiver's answer."""
# A server that has only tried to stream reports the start of a segment.
STATE = """
SELECT pg_catalog.pg_last_wal_receive_lsn() >= pg_catalog.pg_last_wal_replay_lsn(),
       pg_catalog.current_setting('restore_command') ~ 'env-standby'
"""


def replay_tail(fence: Original, server: Any) -> bool:
    if not fence(server):
        return False
    # Nothing here may prevent the promotion.
    try:
        if _may_be_behind(server):
            server.cancellable.call([sys.executable, "-m", "pgherd_instance", "replay-tail"])
    except Exception as error:
        logger.warning("promoting without the end of the archive: %s", error)
    return True


def _may_be_behind(server: Any) -> bool:
    ((has_streamed, follows_archive),) = server.query(STATE, retry=False)
    layout = VolumeLayout(Path(server.data_dir))
    is_restored = layout.from_archive.exists()
    if follows_archive or (is_restored and not has_streamed):
        return True
    if not (socket := os.environ.get(ARCHIVER_SOCKET)):
        return False
    answer = ask(socket, "compare", AFTER_STREAMING if has_streamed else OTHERWISE)
    if answer.startswith("1") or not (answer or has_streamed):
        return True
    # A standby that stops at a time is meant to leave the later commits behind.
    if not answer.startswith("0") and not layout.replay_stop.exists():
        layout.not_compared.touch()
    return False
