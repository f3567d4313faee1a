"""A database whose volume is nearly full reads only, until there is room again
(:mod:`pgherd_instance.data.disk_space`).

A thread looks each second, because a fast writer fills a small volume between two rounds of Patroni. It only wakes
Patroni, which then writes the parameter into its configuration of PostgreSQL as it does with any other one. So nothing
has to be remembered: a Patroni that starts anew looks anew.
"""

from __future__ import annotations

import logging
import threading
import time
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import patroni.postgresql  # noqa: F401 - it and patroni.ha import each other, and only this order works
from patroni.ha import Ha
from patroni.postgresql.config import ConfigHandler

from pgherd_instance.data import disk_space

logger = logging.getLogger(__name__)

TAG = "volume"
EVERY = 1.0
PARAMETER = "default_transaction_read_only"
END_WRITERS = """
SELECT pg_catalog.count(pg_catalog.pg_terminate_backend(pid)) FROM pg_catalog.pg_stat_activity
WHERE backend_type = 'client backend' AND backend_xid IS NOT NULL AND pid <> pg_catalog.pg_backend_pid()
"""


class Guard:
    """``refuses``: what was seen last; ``told``: what PostgreSQL was configured with."""

    def __init__(self) -> None:
        self.refuses = self.told = False
        self._growth = disk_space.Growth()
        self._volume: disk_space.Volume | None = None
        self._thread: threading.Thread | None = None

    def watch(self, ha: Any) -> None:
        """From Patroni's first round on."""
        if self._thread is None:
            self._thread = threading.Thread(target=self._run, args=(ha,), name="room", daemon=True)
            self._thread.start()

    def _run(self, ha: Any) -> None:
        folder = Path(ha.state_handler.data_dir).parent
        while True:
            try:
                self._look(ha, disk_space.measure(folder))
            except OSError as error:
                logger.warning("the room on %s is not known: %s", folder, error.strerror)
            time.sleep(EVERY)

    def _look(self, ha: Any, volume: disk_space.Volume) -> None:
        self._volume = volume
        self._growth.note(volume, datetime.now(UTC))
        refuses = volume.refuses_writes(already=self.refuses)
        if refuses != self.refuses:
            self.refuses = refuses
            ha.wakeup()

    def apply(self, ha: Any) -> None:
        """In Patroni's own thread: have PostgreSQL configured for what was seen, and end who writes on and on.

        A cluster that is being made needs its first writes, and Patroni deletes it when one of them fails: it comes to
        an end first. Raises nothing: a round of Patroni that fails may cost the leadership. The next one tries again.
        """
        if ha.state_handler.bootstrapping:
            return
        told = self.told
        try:
            if self.refuses != told:
                self.told = self.refuses
                ha.state_handler.reload_config(ha.patroni.config["postgresql"])
                verb = "takes no writes any more: its volume is nearly full" if self.told else "takes writes again"
                logger.warning("the database %s", verb)
            elif told and self._volume is not None and self._volume.ends_writers and ha.state_handler.is_primary():
                ha.state_handler.query(END_WRITERS)
        except Exception as error:
            self.told = told
            logger.warning("the database could not be told what room there is: %s", error)

    def tag(self) -> dict[str, Any]:
        """Empty until the first look."""
        if self._volume is None:
            return {}
        full = self._growth.full_at(datetime.now(UTC))
        return {TAG: disk_space.tag(self._volume, full, read_only=self.told)}


def install() -> None:
    """Before Patroni starts."""
    guard = Guard()
    cycle, tags, parameters = Ha.run_cycle, Ha.get_effective_tags, ConfigHandler.get_server_parameters

    def with_a_look(self: Any) -> Any:
        guard.watch(self)
        result = cycle(self)
        guard.apply(self)
        return result

    def with_volume(self: Any) -> dict[str, Any]:
        return {**tags(self), **guard.tag()}

    def read_only_when_full(self: Any, config: Any) -> Any:
        found = parameters(self, config)
        if guard.told:
            found[PARAMETER] = "on"
        return found

    Ha.run_cycle, Ha.get_effective_tags = with_a_look, with_volume
    ConfigHandler.get_server_parameters = read_only_when_full
