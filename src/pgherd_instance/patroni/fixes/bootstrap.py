"""Lets a bootstrap complete even if the pod is slow, or if it or the API server fails in between.

**The API server is unreachable.** Patroni 4.1 demotes a primary that cannot reach the DCS, even a new database that is
not the leader yet. It restarts as a replica without an upstream and waits forever (``Ha.post_bootstrap``: "waiting for
end of recovery after bootstrap"). The demotion is unnecessary. No other member can bootstrap while the key
``initialize`` exists, and that key does not expire. No client is routed here before this member has the leader lock.

**The pod dies.** The key then blocks all members, including the restarted pod, and Patroni would try to start the
result of an unfinished ``initdb``. So ``initdb`` runs in a staging directory, and the member releases its own key
(:mod:`pgherd_instance.jobs.copy.new_data`). It never releases another member's key: a second bootstrap would replace a
cluster that already has clients with an empty one.

**An answer is lost.** A member may take the key without learning that it did, and then waits for itself. So the
same write names the member in :data:`OWNER`: an annotation, or a second key in etcd (``etcd_lock``).

**The pod is slow.** Patroni creates its roles in a session with a statement timeout of two seconds. If that expires, it
discards the data, which for a clone may have taken hours to restore. It also logs the password.

Tests cover these cases with a real Patroni, and can show when this patch is no longer needed.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import patroni.postgresql  # noqa: F401 - it and patroni.ha import each other, and only this order works
import psycopg
from patroni.dcs.kubernetes import Kubernetes
from patroni.exceptions import PostgresException
from patroni.ha import Ha
from patroni.postgresql import Postgresql
from patroni.postgresql.bootstrap import Bootstrap

from pgherd_instance.dcs.writes import INITIALIZE, OWNER, writes_of
from pgherd_instance.jobs.copy import new_data
from pgherd_instance.system import supervision

_create_role = Bootstrap.create_or_update_role
_write_config = Kubernetes.patch_or_create_config


def install() -> None:
    """Patch Patroni before it starts."""
    handle, bootstrap, cancel = Ha._handle_dcs_error, Ha.bootstrap, Ha.cancel_initialization

    def handle_unless_bootstrapping(self: Any) -> str:
        if self.state_handler.bootstrapping:
            return "DCS is not accessible; the bootstrap waits for it"
        return str(handle(self))

    def bootstrap_again(self: Any) -> Any:
        note = new_data.bootstrap_marker(Path(self.state_handler.data_dir))
        writes = writes_of(self.dcs, self.patroni.config)
        if self.cluster.is_unlocked() and (version := writes.own_bootstrap()) and not is_bootstrapped_elsewhere(self):
            # The version protects another member's key, if this member's copy of the object is outdated.
            writes.release_bootstrap(version)
            note.unlink(missing_ok=True)
            return "releasing the initialize key of an interrupted bootstrap"
        if note.exists() and not is_bootstrapped_elsewhere(self):
            if self.cluster.is_unlocked() and self.cluster.initialize == "" and not self.dcs.cancel_initialization():
                return "could not release the initialize key of the interrupted bootstrap yet"
            note.unlink()
            return "the bootstrap was interrupted; starting it again"
        message = bootstrap(self)
        if self.state_handler.bootstrapping:
            note.touch()
        return message

    def give_up(self: Any) -> None:
        # From now on the key may belong to another member.
        new_data.bootstrap_marker(Path(self.state_handler.data_dir)).unlink(missing_ok=True)
        cancel(self)

    Ha._handle_dcs_error = handle_unless_bootstrapping
    Ha.bootstrap = bootstrap_again
    Ha.cancel_initialization = give_up
    Kubernetes.patch_or_create_config = write_config
    Postgresql.initdb = initdb
    Bootstrap.create_or_update_role = create_role


def write_config(self: Any, annotations: dict[str, Any], *arguments: Any, **options: Any) -> bool:
    """Write the annotations as Patroni does, and keep :data:`OWNER` in step with the key."""
    if INITIALIZE in annotations:
        annotations = {**annotations, OWNER: self._name if annotations[INITIALIZE] == "" else None}
    return bool(_write_config(self, annotations, *arguments, **options))


def is_bootstrapped_elsewhere(ha: Any) -> bool:
    """Return True if another member may be bootstrapping. Waiting members report ``stopped``, new pods nothing."""
    others = (member for member in ha.cluster.members if member.name != ha.state_handler.name)
    return any(member.data.get("state") not in (None, "stopped") for member in others)


def create_role(self: Any, name: str, password: str | None, options: list[str]) -> None:
    """Create or update a role as Patroni does, but without a timeout.

    The context of an error would quote the password, so neither the server nor Patroni may log it.
    """
    self._postgresql.query("SET statement_timeout = 0; SET log_min_messages = 'log'")
    try:
        _create_role(self, name, password, options)
    except psycopg.Error as error:
        raise PostgresException(f"cannot create the role {name}: {error.diag.message_primary}") from None
    finally:
        self._postgresql.query("RESET statement_timeout; RESET log_min_messages")


def initdb(self: Any, *options: str, **others: Any) -> bool:
    """Run ``initdb`` as Patroni does, but in the staging directory."""
    data = Path(self.data_dir)
    directory = new_data.staging(data)
    new_data.empty(directory)
    # The instructions would name the staging directory. PostgreSQL 12 and 13 cannot omit them.
    program = self.pgcommand("initdb")
    quiet = ["--no-instructions"] if b"--no-instructions" in subprocess.check_output([program, "--help"]) else []
    command = [program, *options, *quiet, str(directory)]
    if subprocess.call(command, **others):
        return False
    # A separate process keeps the archive libraries out of Patroni's memory.
    if supervision.WAL_ENVIRONMENT in os.environ and subprocess.call(
        [sys.executable, "-m", "pgherd_instance", "begin-timeline", str(directory)]
    ):
        return False
    new_data.complete(data)
    return True
