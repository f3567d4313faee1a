"""The first data of a cluster are made in the end, whatever ends or is away meanwhile.

**The Kubernetes API is away.** Patroni 4.1 makes a primary step down when it can ask nobody who leads, and takes a new
database, which has no leader yet, for one: it starts it again as a replica of nobody, and then waits for ever for the
end of a recovery that has none (``Ha.post_bootstrap``: "waiting for end of recovery after bootstrap"). There is nothing
to step down for. Nobody else may bootstrap as long as the key ``initialize`` is held, which does not expire, and nobody
is led to this database until it holds the leader's lock, which wants the API again.

**The pod dies.** The key that does not expire keeps everybody waiting then, the pod itself included when it is back.
And a folder in which ``initdb`` had not finished is started as if it were a database. So ``initdb`` works beside the
data folder, and the member takes back a key of its own (:mod:`pgherd_instance.data.new_data`). It never takes that of
another: two that make the cluster at once would exchange it for an empty one under its first clients.

Tests start a real Patroni without an API during its bootstrap, and kill it; one that does not need this any more shows
there.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import patroni.postgresql  # noqa: F401 - it and patroni.ha import each other, and only this order works
from patroni.ha import Ha
from patroni.postgresql import Postgresql

from pgherd_instance.data import new_data
from pgherd_instance.main import backup_timer


def install() -> None:
    """Before Patroni starts."""
    handle, bootstrap, cancel = Ha._handle_dcs_error, Ha.bootstrap, Ha.cancel_initialization

    def handle_unless_bootstrapping(self: Any) -> str:
        if self.state_handler.bootstrapping:
            return "DCS is not accessible; the bootstrap waits for it"
        return str(handle(self))

    def bootstrap_again(self: Any) -> Any:
        note = new_data.makes_cluster(Path(self.state_handler.data_dir))
        if note.exists() and not is_made_elsewhere(self):
            if self.cluster.is_unlocked() and self.cluster.initialize == "" and not self.dcs.cancel_initialization():
                return "the store does not forget yet that this member was making the cluster"
            note.unlink()
            return "this member ended while it made the cluster, and begins anew"
        message = bootstrap(self)
        if self.state_handler.bootstrapping:
            note.touch()
        return message

    def give_up(self: Any) -> None:
        # From now on the key may be somebody else's.
        new_data.makes_cluster(Path(self.state_handler.data_dir)).unlink(missing_ok=True)
        cancel(self)

    Ha._handle_dcs_error = handle_unless_bootstrapping
    Ha.bootstrap = bootstrap_again
    Ha.cancel_initialization = give_up
    Postgresql.initdb = initdb


def is_made_elsewhere(ha: Any) -> bool:
    """Whether another member may be making the cluster. Those that wait for its leader say that they are stopped, and
    a pod that has not started yet says nothing."""
    others = (member for member in ha.cluster.members if member.name != ha.state_handler.name)
    return any(member.data.get("state") not in (None, "stopped") for member in others)


def initdb(self: Any, *options: str, **others: Any) -> bool:
    """As Patroni's own, which works in the data folder itself."""
    data = Path(self.data_dir)
    folder = new_data.unfinished(data)
    new_data.empty(folder)
    # Its instructions would name the folder that is renamed.
    command = [self.pgcommand("initdb"), *options, "--no-instructions", str(folder)]
    if subprocess.call(command, **others):
        return False
    # A program of its own: what opens an archive would stay in Patroni's memory.
    if backup_timer.VARIABLE in os.environ and subprocess.call(
        [sys.executable, "-m", "pgherd_instance", "begin-timeline", str(folder)]
    ):
        return False
    new_data.complete(data)
    return True
