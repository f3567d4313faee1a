"""Keeps the commits that the record of the right to write protects (:mod:`pgjobs.writer`).

The operator checks the leader before it changes the cluster's role, but another member may lead when Patroni acts. So
each member checks itself:

* **It is promoted only with the commits that were handed over.** Otherwise it releases the lock, unless the user or
  the comparison of all volumes has chosen it.
* **It is never rewound from the source to before the cluster's last commit.** It then stays on its own timeline, so
  that it can still start, and the user can read the rows. The same holds for commits that the source has lost
  (:mod:`.lost_commits`).
* **A patch of the configuration may name the version that it expects.** Patroni's own check only covers its read.

Patroni has no setting for any of them. ``pre_promote`` would hide a user's script.
"""

from __future__ import annotations

import json
import logging
from copy import deepcopy
from http import HTTPStatus
from pathlib import Path
from typing import Any

from patroni import global_config
from patroni.api import check_access
from patroni.dcs import RemoteMember
from patroni.postgresql.rewind import REWIND_STATUS
from patroni.utils import patch_config

from pgarchive.names import history_file
from pgherd_instance.patroni.features import lost_commits
from pgherd_instance.patroni.features.right_to_lead import was_chosen
from pgherd_instance.system.patching import Original, wrap
from pgjobs import writer
from pgjobs.values import parse_lsn
from pgjobs.writer import ZERO, End, Position, Record

logger = logging.getLogger(__name__)

ANY_POSITION = "FFFFFFFF/FFFFFFFF"


def install() -> None:
    wrap("patroni.api.RestApiHandler.do_PATCH_config", _patch_as_expected)
    wrap("patroni.postgresql.rewind.Rewind.rewind_or_reinitialize_needed_and_possible", _keep_own_commits)


def require_end(prepare: Original, server: Any) -> bool:
    """Return True if the promotion may go ahead. This follows the replay of the archive, which may supply the end."""
    if not prepare(server):
        return False
    record = current_record()
    if record is None or _end(server) in (None, ZERO) or was_chosen():
        return True
    try:
        may_promote = writer.may_promote(record, position_at(server, **server.config.local_replication_address))
    except Exception as error:  # as in Patroni: nothing may break its loop
        logger.error("not promoting, because the local WAL position is unknown: %s", error)
        return False
    if not may_promote:
        logger.error("not promoting without the WAL up to %s. pgherd promote --force accepts its loss", record.end)
    return may_promote


def _keep_own_commits(is_needed: Original, rewind: Any, leader: Any) -> bool:
    server = rewind._postgresql
    if not is_needed(rewind, leader):
        return False
    if not isinstance(leader, RemoteMember) or current_record() is None:
        return True
    try:
        source = position_at(server, **leader.conn_kwargs())
        _, timeline, lsn = rewind._get_local_timeline_lsn()
        lost_commits.note_end(rewind, leader, local_history(server, timeline)._replace(lsn=lsn), source)
        if writer.may_rewind(current_record(), int(server.sysid), source) and source.reaches(_end(server) or ZERO):
            return True
        logger.error("not rewinding, because the source may lack commits. pgherd demote --force discards them")
    except Exception as error:  # as above
        logger.warning("not rewinding, because the source's history is unknown: %s", error)
    rewind._state = REWIND_STATUS.CHECK
    return False


def stay_on_timeline(build: Original, handler: Any, member: Any) -> Any:
    """Keep a server that was left behind on its own timeline.

    PostgreSQL does not start if the newest timeline that it knows has branched off before its last checkpoint.
    """
    parameters, server = build(handler, member), handler._postgresql
    if _end(server) != ZERO and server.major_version >= 120000 and _is_left_behind(server):
        parameters["recovery_target_timeline"] = "current"
    return parameters


def _is_left_behind(server: Any) -> bool:
    """True if the newest history file lacks this cluster's end or, while that is unknown, the last checkpoint."""
    wal = Path(server.wal_dir)
    newest = max((int(file.stem, 16) for file in wal.glob(f"{'[0-9A-F]' * 8}.history")), default=1)
    try:
        end = _end(server) or _checkpoint(server)
        return newest > end.timeline and not local_history(server, newest).reaches(end)
    except (KeyError, OSError, ValueError):  # the data directory is being replaced
        return False


def _checkpoint(server: Any) -> End:
    control = server.controldata()
    timeline = local_history(server, int(control["Latest checkpoint's TimeLineID"]))
    return timeline.end._replace(lsn=parse_lsn(control["Latest checkpoint location"]))


def local_history(server: Any, number: int) -> Position:
    """Return the history of a local timeline, with a position that no WAL reaches."""
    history = (Path(server.wal_dir) / history_file(number)).read_text() if number > 1 else ""
    return writer.position_of(server.sysid, number, ANY_POSITION, history)


def current_record() -> Record | None:
    """Read the configuration that tells Patroni its role. The server's own parameters follow only after the cycle."""
    return writer.record_in({"postgresql": global_config.get("postgresql")})


def _end(server: Any) -> End | None:
    record = current_record()
    if record is None:
        return ZERO
    end = writer.binding_end(record, int(server.sysid or 0))
    return lost_commits.kept_end(server, record) or ZERO if end == ZERO else end


def position_at(server: Any, **address: Any) -> Position:
    """Ask the server at this address for its position, with the replication login."""
    with server.get_replication_connection_cursor(**address) as cursor:
        cursor.execute("IDENTIFY_SYSTEM")
        identifier, timeline, lsn, _ = cursor.fetchone()
        history = ""
        if timeline > 1:
            cursor.execute(f"TIMELINE_HISTORY {timeline}")
            history = cursor.fetchone()[1]
    return writer.position_of(_text(identifier), timeline, _text(lsn), _text(history))


def _text(value: str | bytes) -> str:
    """Decode a value. A replication connection has no encoding, so its text may arrive as bytes."""
    return value if isinstance(value, str) else bytes(value).decode(errors="replace")


def _patch_as_expected(patch: Original, handler: Any) -> None:
    if writer.EXPECTED in handler.headers:
        check_access(_compare_and_patch)(handler)
    else:
        patch(handler)


def _compare_and_patch(handler: Any) -> None:
    if not (request := handler._read_json_content()):
        return
    patroni = handler.server.patroni
    config = patroni.dcs.get_cluster().config
    if not config or writer.version(config.data) != handler.headers[writer.EXPECTED]:
        handler.write_response(HTTPStatus.PRECONDITION_FAILED, "the configuration has another version")
        return
    data = deepcopy(config.data)  # a refused patch must not change Patroni's cache
    if patch_config(data, request) and not patroni.dcs.set_config_value(json.dumps(data), config.version):
        handler.write_response(HTTPStatus.PRECONDITION_FAILED, "the configuration has changed meanwhile")
        return
    patroni.ha.wakeup()
    handler._write_json_response(HTTPStatus.OK, data)
