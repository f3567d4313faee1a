"""Ends a copy from another thread or a signal handler, wherever it waits."""

from __future__ import annotations

import contextlib
import os
import socket
import threading
from collections.abc import Iterator

from pgherd_instance.jobs.migration.login import Connection
from pgherd_instance.system.errors import InstanceError


class Stop:
    """Cuts the copy's connections. ``reason`` is the first cause, with its fix; empty while the copy may go on."""

    def __init__(self) -> None:
        self.reason = ""
        self._sockets: list[socket.socket] = []

    def request(self, reason: str) -> None:
        self.reason = self.reason or reason
        for one in tuple(self._sockets):
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)

    @contextlib.contextmanager
    def cutting(self, connection: Connection) -> Iterator[Connection]:
        """Close the connection after the block. If a stop has cut it, raise InstanceError with that reason."""
        with contextlib.closing(connection), socket.socket(fileno=os.dup(connection.fileno())) as duplicate:
            self._sockets.append(duplicate)
            try:
                if self.reason:
                    raise InstanceError(self.reason)
                yield connection
            except Exception:
                if self.reason:
                    raise InstanceError(self.reason) from None
                raise
            finally:
                self._sockets.remove(duplicate)

    @contextlib.contextmanager
    def after(self, seconds: float, reason: str) -> Iterator[None]:
        """Stop if the block takes longer."""
        timer = threading.Timer(seconds, self.request, [reason])
        timer.start()
        try:
            yield
        finally:
            timer.cancel()
