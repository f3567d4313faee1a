"""Closes the gate before a promotion if unique indexes may have another order (:mod:`pgherd_instance.postgres.gate`).

A callback would come after the first writes. The setting ``pre_promote`` would hide a user's script, and start a
program in every failover. Here, data that was written with this image's libraries costs two lookups in the catalogs.
"""

from __future__ import annotations

import logging
import sys
from functools import partial
from pathlib import Path
from typing import Any

from patroni.postgresql.misc import PostgresqlRole, PostgresqlState

from pgherd_instance.postgres import gate, order_record
from pgherd_instance.system.patching import Original, wrap
from pgherd_instance.system.volume import ORIGINAL_FILE, VolumeLayout

logger = logging.getLogger(__name__)

_COMPARE = [sys.executable, "-m", "pgherd_instance", "compare-order"]


def install() -> None:
    wrap("patroni.postgresql.config.ConfigHandler.replace_pg_hba", _keep_closed)
    wrap("patroni.postgresql.config.ConfigHandler.write_postgresql_conf", _keep_closed)


def close_if_unproven(prepare: Original, server: Any) -> bool:
    """Return True if the promotion may go ahead. If this member cannot close its gate, another one can try."""
    if not prepare(server):
        return False
    try:
        if VolumeLayout(Path(server.data_dir)).original.exists():
            logger.warning("the data is a copy; rejecting clients until its subscriptions are disabled")
            gate.shut(Path(server.data_dir), partial(server.query, retry=False))
        elif (_may_differ(server) and server.cancellable.call(_COMPARE)) or gate.is_closed(Path(server.data_dir)):
            logger.warning("the data may have another sort order; rejecting clients until its indexes are checked")
            gate.shut(Path(server.data_dir), partial(server.query, retry=False))
    except Exception as error:
        logger.error("not promoting, because unique indexes may be out of order and clients could write: %s", error)
        return False
    return True


def _may_differ(server: Any) -> bool:
    layout, query = VolumeLayout(Path(server.data_dir)), partial(server.query, retry=False)
    if server.role == PostgresqlRole.STANDBY_LEADER:
        layout.doubt_indexes()  # the pod may be older than the demotion of its cluster
    try:
        if record := order_record.read(query):
            return record.libraries != order_record.libraries(query)
    except Exception as error:
        logger.warning("cannot read the record of the sort order: %s", error)
    return layout.doubted_indexes.exists()


def follow_role(ha: Any) -> None:
    """Enforce the gate of a primary. Open that of a replica, which was copied or left by a demotion. Raises nothing."""
    server = ha.state_handler
    data, query = Path(server.data_dir), partial(server.query, retry=False)
    # A promotion closes the gate in another thread, and changes the role before it ends.
    if ha._async_executor.busy or server.bootstrapping or server.state != PostgresqlState.RUNNING:
        return
    try:
        if not gate.is_closed(data):
            return
        if server.role in (PostgresqlRole.PROMOTED, PostgresqlRole.PRIMARY) or server.is_primary():
            gate.enforce(data, query)
        else:
            VolumeLayout(data).doubt_indexes()
            gate.release(data, query)
    except Exception as error:
        logger.warning("cannot update the gate for clients: %s", error)


def _keep_closed(write: Original, config: Any, *arguments: Any) -> Any:
    server = config._postgresql
    data = Path(server.data_dir)
    if not data.is_dir():
        return write(config, *arguments)
    # Patroni discards restored data if a write of its bootstrap fails.
    with gate.editing(data, read_only=not server.bootstrapping):
        if (data / ORIGINAL_FILE).exists():
            gate.mark(data, closed=True)
            (data / ORIGINAL_FILE).replace(VolumeLayout(data).original)
        if gate.is_closed(data) and not server.is_running():
            gate.prepare_start(data)
        return write(config, *arguments)
