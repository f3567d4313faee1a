"""Runs the guard for as long as the temporary role of a migration exists."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Mapping

import psycopg

from pgherd_instance.jobs.migration import guard, login
from pgherd_instance.jobs.migration.failures import ThreadFailures
from pgherd_instance.jobs.migration.replicas import ReplicaGuard
from pgherd_instance.system.threads import beside_block
from pgjobs.migration import (
    GuardStatus,
    MigrationSettings,
)


class GuardedLogin:
    """A temporary role with its guard's thread. Closing the ``stack`` removes the role, and then stops the guard."""

    def __init__(
        self, server: Mapping[str, str], user: str, settings: MigrationSettings, stack: contextlib.ExitStack
    ) -> None:
        self._server = server
        self._user = user
        self._settings = settings
        self._settling: threading.Thread | None = None
        self._failures = ThreadFailures("the guard")
        self._notes: list[str] = []
        primary = login.connect(server, user)
        stack.callback(primary.close)
        login.remove_abandoned(primary, server)
        self.login = login.create(primary, user, settings, guard.ROLE_PARAMETERS)
        self.replicas = ReplicaGuard(server, user, settings.max_wait, self._notes)
        stack.callback(self.replicas.close)
        self._guard = guard.LockGuard(primary, user, settings, self.replicas)
        stack.enter_context(beside_block(self._watch, "guard"))
        stack.callback(self._remove_role)

    def status(self) -> GuardStatus:
        """Return the guard's results so far. Raises InstanceError if it has stopped."""
        self._failures.require_none()
        # This is read first, so that the answer after a clean-up has all of its notes.
        is_settling = self._settling is not None and self._settling.is_alive()
        if blocker := self._guard.waits_for:
            note = f"a statement waits for {blocker}; no client waits behind it"
            if note not in self._notes:
                self._notes.append(note)
        return GuardStatus(
            stalls=tuple(self._guard.stalls),
            notes=tuple(self._notes),
            obstacle=self._guard.obstacle,
            is_settling=is_settling,
            waited=round(self._guard.longest_wait, 2),
        )

    def settle(self) -> None:
        """Start to clean up after an attempt. Dropping an index waits for the transactions that use its table."""
        self._settling = threading.Thread(target=self._settle, daemon=True)
        self._settling.start()

    def _settle(self) -> None:
        with self._failures.recorded(), contextlib.closing(login.connect(self._server, self._user)) as primary:
            login.end_sessions(primary, self._user)
            self._notes += login.pending_detachments(primary)
            self._notes += login.drop_invalid_indexes(
                primary, self._user, self._settings.timeout, self._guard.foreign_indexes
            )

    def _watch(self, ended: threading.Event) -> None:
        with self._failures.recorded():
            try:
                self._guard.watch(ended)
            except Exception:
                self._remove_role()
                raise

    def _remove_role(self) -> None:
        with contextlib.suppress(psycopg.Error):  # the operator repeats it
            self._notes += login.remove(self._server, self._user, self._guard.foreign_indexes)
