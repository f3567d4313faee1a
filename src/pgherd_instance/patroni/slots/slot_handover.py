"""Gives a replica its copies of logical slots, together with the WAL that they need.

Patroni would copy only the state of a declared slot. A replica that is newer than the slot's position lacks that WAL,
so the consumer could not continue there.

``POST /copy_slots`` copies all slots that the member lacks before the operator switches over. Patroni asks only for
declared slots, and for none with ``failover``. Declaring each slot of a client would restart all replicas whenever one
is created.

The operator repeats the request until the answer is :data:`pgjobs.slots.COPIED`. A failure is answered with 503. If no
switchover follows, the copies end (:mod:`client_slots`).
"""

from __future__ import annotations

import contextlib
import logging
import threading
import time
from collections.abc import Callable, Collection
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import TYPE_CHECKING, Any

from patroni import global_config
from patroni.api import check_access
from patroni.postgresql.misc import PostgresqlState

from pgarchive.system.waiting import within
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.patching import Original, add, wrap
from pgjobs.slots import COPIED

if TYPE_CHECKING:
    from pgherd_instance.postgres.slot_copies import SlotCopies

logger = logging.getLogger(__name__)

FOLLOWED_FOR = 180.0
"""Seconds for which the copies follow the primary's slots after the last request."""
INTERVAL = 0.2
BUSY_FOR, STARTS_WITHIN, REPORTED_WITHIN = 30.0, 120.0, 30.0
_RESTARTING = (PostgresqlState.RESTARTING, PostgresqlState.STOPPING, PostgresqlState.STOPPED, PostgresqlState.STARTING)


class Handover:
    """Copies and follows the slots in a thread, which ends with its session on the primary."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._thread: threading.Thread | None = None
        self._until = self._requested = self._current_since = 0.0
        self._failure: tuple[float, str] | None = None
        self._of_primary: Collection[str] | None = None
        self._declared: set[str] = set()
        """The declared slots that await their copy."""

    @property
    def is_running(self) -> bool:
        return self._thread is not None and self._thread.is_alive()

    @property
    def followed(self) -> Collection[str]:
        """The primary's slots, while this member follows them for a switchover."""
        is_following = self.is_running and time.monotonic() < self._until
        return self._of_primary if is_following and self._of_primary else ()

    def saw_dropped(self, name: str) -> bool:
        """True if the primary has just been seen without this slot, which its record may still list."""
        return time.monotonic() < self._until and self._of_primary is not None and name not in self._of_primary

    def copy_declared(self, ha: Any, names: Collection[str]) -> None:
        """Begin to copy these declared slots. Meanwhile, the member can still take part in a failover."""
        with self._lock:
            self._declared.update(names)
            if not self.is_running:
                self._start(ha)

    def request(self, ha: Any) -> tuple[HTTPStatus, str]:
        with self._lock:
            now, failure, self._failure = time.monotonic(), self._failure, None
            if failure is not None and now < failure[0] + REPORTED_WITHIN:
                return HTTPStatus.SERVICE_UNAVAILABLE, failure[1]
            if ha.cluster is None or ha.cluster.is_unlocked() or ha.is_leader():
                return HTTPStatus.SERVICE_UNAVAILABLE, "it does not follow a primary"
            self._until = now + FOLLOWED_FOR
            if not self.is_running:
                if ha.state_handler.state in _RESTARTING:
                    return HTTPStatus.ACCEPTED, "restarting"
                self._requested = now
                self._start(ha)
            # Only a round that began after an earlier request knows all slots that the caller has seen.
            if self._requested and self._current_since >= self._requested:
                self._requested = 0.0
                return HTTPStatus.OK, COPIED
            self._requested = self._requested or now
            return HTTPStatus.ACCEPTED, "copying"

    def _start(self, ha: Any) -> None:
        self._of_primary = None
        self._thread = threading.Thread(target=self._run, args=(ha,), name="slot copies", daemon=True)
        self._thread.start()

    def _run(self, ha: Any) -> None:
        # Imported on demand: most members never copy a slot.
        import psycopg

        from pgherd_instance.postgres import sessions
        from pgherd_instance.postgres.slot_copies import LOGIN, SlotCopies

        server = ha.state_handler
        if (leader := ha.cluster and ha.cluster.leader) is None:
            return
        login = {**leader.conn_kwargs(server.config.superuser), "options": LOGIN, "connect_timeout": 5}
        login |= {"dbname": "postgres", "keepalives_idle": 5, "keepalives_interval": 2, "keepalives_count": 5}
        try:
            with (
                sessions.connect(psycopg.conninfo.make_conninfo(**login)) as primary,
                contextlib.closing(SlotCopies(Path(server.data_dir), primary, partial(self._restart, ha))) as copies,
            ):
                self._copy_declared(server.slots_handler, copies)
                while (began := time.monotonic()) < self._until:
                    absent = copies.absent(global_config.permanent_slots)
                    with self._lock:
                        self._declared |= absent
                    self._copy_declared(server.slots_handler, copies)
                    self._of_primary = copies.follow(global_config.permanent_slots)
                    self._current_since = began
                    time.sleep(INTERVAL)
        except (InstanceError, psycopg.Error, OSError) as error:
            problem = sessions.described(error)
            logger.info("no longer copying the primary's logical slots: %s", problem)
            # Patroni may restart the server for a slot of its own. The next request then begins again.
            is_interrupted = isinstance(error, psycopg.OperationalError) and server.state in _RESTARTING
            with self._lock:
                self._failure = (time.monotonic(), problem) if self._requested and not is_interrupted else None

    def _copy_declared(self, handler: Any, copies: SlotCopies) -> None:
        with self._lock:
            names = set(self._declared)
        if not names:
            return
        try:
            declared = {name: slot for name, slot in global_config.permanent_slots.items() if name in names}
            for name in copies.copy_declared(declared):
                # As after its own copy, Patroni checks when the primary protects the catalog rows of the slot.
                handler._logical_slots_processing_queue[name] = None
                if handler._advance:
                    handler._advance.clean()
        finally:
            # Patroni asks again for each one that is still missing.
            with self._lock:
                self._declared -= names

    def _restart(self, ha: Any, change: Callable[[], None]) -> None:
        server, executor = ha.state_handler, ha._async_executor
        failures: list[OSError] = []
        changed, is_following = threading.Event(), time.monotonic() < self._until

        def stop_and_start() -> bool:
            if ha.is_leader() or not server.stop():
                return False
            try:
                change()
                changed.set()
            except OSError as error:
                failures.append(error)
            return bool(server.start())

        def is_done() -> bool:
            with executor:
                action = executor.schedule("copying logical slots")
            if isinstance(action, str):
                return False
            logger.info("restarting with copies of the primary's logical slots")
            executor.run(action, partial(ha.while_not_sync_standby, stop_and_start))
            return True

        within(BUSY_FOR, is_done, INTERVAL)
        if not changed.is_set() or not within(STARTS_WITHIN, lambda: server.state == "running", INTERVAL):
            raise InstanceError(str(failures[0]) if failures else "it did not restart; see its log")
        if is_following:
            self._until = time.monotonic() + FOLLOWED_FOR


HANDOVER = Handover()


def install() -> None:
    add("patroni.api.RestApiHandler.do_POST_copy_slots", check_access(_answer_request))
    wrap("patroni.postgresql.slots.SlotsHandler.copy_logical_slots", _copy_with_wal)


def _copy_with_wal(_copy_state: Original, _handler: Any, _cluster: Any, patroni: Any, names: list[str]) -> None:
    HANDOVER.copy_declared(patroni.ha, names)


def _answer_request(handler: Any) -> None:
    if handler._read_json_content(body_is_optional=True) is not None:
        handler.write_response(*HANDOVER.request(handler.server.patroni.ha))
