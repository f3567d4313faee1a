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
discards the data, which for a clone may have taken hours to restore. It also logs the password
(``Bootstrap.create_or_update_role``).
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import psycopg
from patroni.exceptions import PostgresException

from pgherd_instance.dcs.bootstrap_keys import INITIALIZE
from pgherd_instance.dcs.writes import writes_of
from pgherd_instance.jobs.copy import new_data
from pgherd_instance.system import supervision
from pgherd_instance.system.patching import Original, wrap
from pgjobs.keys import BOOTSTRAPPED_BY


def install() -> None:
    wrap("patroni.ha.Ha.bootstrap", _bootstrap_again)
    wrap("patroni.dcs.kubernetes.Kubernetes.patch_or_create_config", _write_owner)
    wrap("patroni.postgresql.bootstrap.Bootstrap.create_or_update_role", create_role)


def wait_for_dcs(handle: Original, ha: Any) -> str:
    if ha.state_handler.bootstrapping:
        return "DCS is not accessible; the bootstrap waits for it"
    return str(handle(ha))


def _bootstrap_again(bootstrap: Original, ha: Any) -> Any:
    note = new_data.bootstrap_marker(Path(ha.state_handler.data_dir))
    writes = writes_of(ha.dcs, ha.patroni.config)
    if ha.cluster.is_unlocked() and (version := writes.own_bootstrap()) and not is_bootstrapped_elsewhere(ha):
        # The version protects another member's key, if this member's copy of the object is outdated.
        writes.release_bootstrap(version)
        note.unlink(missing_ok=True)
        return "releasing the initialize key of an interrupted bootstrap"
    if note.exists() and not is_bootstrapped_elsewhere(ha):
        if ha.cluster.is_unlocked() and ha.cluster.initialize == "" and not ha.dcs.cancel_initialization():
            return "could not release the initialize key of the interrupted bootstrap yet"
        note.unlink()
        return "the bootstrap was interrupted; starting it again"
    message = bootstrap(ha)
    if ha.state_handler.bootstrapping:
        note.touch()
    return message


def delete_marker(cancel: Original, ha: Any) -> None:
    # From now on the key may belong to another member.
    new_data.bootstrap_marker(Path(ha.state_handler.data_dir)).unlink(missing_ok=True)
    cancel(ha)


def _write_owner(write: Original, dcs: Any, annotations: dict[str, Any], *arguments: Any, **options: Any) -> bool:
    """Write the annotations as Patroni does, and keep :data:`OWNER` in step with the key."""
    if INITIALIZE in annotations:
        annotations = {**annotations, BOOTSTRAPPED_BY: dcs._name if annotations[INITIALIZE] == "" else None}
    return bool(write(dcs, annotations, *arguments, **options))


def is_bootstrapped_elsewhere(ha: Any) -> bool:
    """Return True if another member may be bootstrapping. Waiting members report ``stopped``, new pods nothing."""
    others = (member for member in ha.cluster.members if member.name != ha.state_handler.name)
    return any(member.data.get("state") not in (None, "stopped") for member in others)


def create_role(create: Original, bootstrap: Any, name: str, password: str | None, options: list[str]) -> None:
    """Create or update a role as Patroni does, but without a timeout.

    The context of an error would quote the password, so neither the server nor Patroni may log it.
    """
    bootstrap._postgresql.query("SET statement_timeout = 0; SET log_min_messages = 'log'")
    try:
        create(bootstrap, name, password, options)
    except psycopg.Error as error:
        raise PostgresException(f"cannot create the role {name}: {error.diag.message_primary}") from None
    finally:
        bootstrap._postgresql.query("RESET statement_timeout; RESET log_min_messages")


def initdb_in_staging(_initdb: Original, server: Any, *options: str, **others: Any) -> bool:
    """Run ``initdb`` as Patroni does, but in the staging directory."""
    data = Path(server.data_dir)
    directory = new_data.staging(data)
    new_data.empty(directory)
    # The instructions would name the staging directory. PostgreSQL 12 and 13 cannot omit them.
    program = server.pgcommand("initdb")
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
