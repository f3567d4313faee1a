"""Gives a standby cluster's stream a name of its own if its source has the same cluster name.

A member streams under its name. In two sites with one manifest, that is also the name of a member of the source. Its
primary could then take the confirmations of the standby cluster for those of its synchronous standby.

Other sources keep seeing the member's name, which their monitoring or ``synchronous_standby_names`` may have.
"""

from __future__ import annotations

import logging
import time
from typing import Any

from patroni.dcs import RemoteMember
from patroni.psycopg import Error as QueryError

from pgherd_instance.system.patching import Original, wrap

logger = logging.getLogger(__name__)

PREFIX = "standby:"
RETRY_INTERVAL = 10.0
"""Seconds between two questions to a source that does not answer."""


class SourceNames:
    """Remembers the ``cluster_name`` of each source."""

    def __init__(self) -> None:
        self._names: dict[str, str] = {}
        self._next_question: dict[str, float] = {}

    def avoid_collision(self, own_parameters: Original, handler: Any, member: Any) -> Any:
        parameters, server = own_parameters(handler, member), handler._postgresql
        if parameters and isinstance(member, RemoteMember) and self._name(server, member) in (None, server.scope):
            parameters["application_name"] = f"{PREFIX}{server.name}"[:63]
        return parameters

    def _name(self, server: Any, source: Any) -> str | None:
        """Return None while the source has not answered."""
        address = str(source.conn_url)
        if address not in self._names and time.monotonic() >= self._next_question.get(address, 0):
            self._next_question[address] = time.monotonic() + RETRY_INTERVAL
            try:
                with server.get_replication_connection_cursor(**source.conn_kwargs()) as cursor:
                    cursor.execute("SHOW cluster_name")
                    name = cursor.fetchone()[0]
                self._names[address] = name if isinstance(name, str) else bytes(name).decode(errors="replace")
            except QueryError as error:
                logger.debug("cannot ask the source for its name: %s", error)
        return self._names.get(address)


def install() -> None:
    wrap("patroni.postgresql.config.ConfigHandler.primary_conninfo_params", SourceNames().avoid_collision)
