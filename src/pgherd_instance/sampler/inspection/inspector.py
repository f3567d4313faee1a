"""Runs the checks, and writes the report for Patroni.

Invariant: a change that Patroni is applying is not reported. A new fault must outlast one of Patroni's cycles.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Sequence
from pathlib import Path

from pgherd_instance.postgres import gate
from pgherd_instance.sampler.inspection import exchange, parameters, server_files
from pgherd_instance.sampler.inspection.catalogs import CatalogDigest
from pgherd_instance.sampler.server import Connection, Unavailable
from pgjobs.inspection import Inspection, StartObstacle

LISTED, LONGEST = 8, 500
"""The most sentences of each kind in the tag, and their characters."""
CLOSED = (
    "clients are rejected and sessions are read-only while the unique indexes are checked. "
    "To fix: wait, and leave the configuration files as they are"
)


class Inspector:
    """Inspects the server of the data directory ``data``. Patroni's files are in ``directory``."""

    def __init__(self, server: Connection, data: Path, catalogs: CatalogDigest, directory: Path) -> None:
        self._server, self._data, self._catalogs, self._directory = server, data, catalogs, directory
        self._found, self._found_since = Inspection(), 0.0

    def inspect(self) -> None:
        """Write a new report. If that is impossible, the last one expires."""
        with contextlib.suppress(Unavailable, OSError):
            desired, confirmed_at = exchange.read_desired(self._directory)
            digest = self._catalogs.read(self._server)
            settings = self._server.read_as_superuser(parameters.QUERY, parameters.Parameters)
            differences = self._differences(desired, settings)
            found = Inspection(
                differences=_shortened([str(one) for one in differences]),
                unread=_shortened(self._catalogs.unread),
                obstacles=tuple(one for one in differences if isinstance(one, StartObstacle))[:LISTED],
            )
            if found != self._found:
                self._found, self._found_since = found, time.time()
            if found == Inspection() or confirmed_at > self._found_since:
                exchange.write_report(self._directory, found._replace(catalogs=digest, read_only=settings.is_read_only))

    def _differences(self, desired: exchange.Desired, found: parameters.Parameters) -> list[str | StartObstacle]:
        is_closed = gate.is_closed(self._data)
        values = {name: running.value for name, running in found.running.items()}
        configuration = (self._data / parameters.OF_PATRONI).read_text(errors="replace") if is_closed else ""
        return [
            *([CLOSED] if is_closed else ()),
            *server_files.data_directory(self._data),
            *self._catalogs.damaged,
            *server_files.certificate(self._data, values),
            *server_files.access_rules(self._server, Path(values["hba_file"]), desired.rules),
            *parameters.differences(desired.parameters, found, gate.own_line_numbers(configuration)),
        ]


def _shortened(sentences: Sequence[str]) -> tuple[str, ...]:
    more = [f"and {len(sentences) - LISTED} more"] if len(sentences) > LISTED else []
    return (*(sentence[:LONGEST] for sentence in sentences[:LISTED]), *more)
