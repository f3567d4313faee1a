"""A TCP relay for unencrypted PostgreSQL connections that can lose a COMMIT or its answer."""

from __future__ import annotations

import contextlib
import queue
import select
import socket
import threading
from dataclasses import dataclass

SECONDS = 120


@dataclass(frozen=True)
class Commit:
    """A COMMIT that the server has not received. The client waits for the answer."""

    message: bytes
    client: socket.socket
    server: socket.socket

    def deliver(self) -> None:
        """Let the server commit, and discard its answer."""
        self.server.sendall(self.message)
        answer = b""
        while not answer.endswith(b"Z\0\0\0\5I"):  # ReadyForQuery
            received = self.server.recv(65536)
            assert received, answer
            answer += received
        self.server.close()

    def drop(self) -> None:
        self.server.close()

    def disconnect_client(self) -> None:
        self.client.close()


class Relay:
    """Forwards to the port ``target`` of 127.0.0.1. With ``catches``, it hands each COMMIT to :meth:`caught`."""

    def __init__(self, target: int, *, catches: bool = False) -> None:
        self.target, self.connections = target, 0
        self._catches = catches
        self._commits: queue.Queue[Commit] = queue.Queue()
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def caught(self) -> Commit:
        return self._commits.get(timeout=SECONDS)

    def close(self) -> None:
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                self.connections += 1
                threading.Thread(target=self._forward, args=(client,), daemon=True).start()

    def _forward(self, client: socket.socket) -> None:
        with contextlib.suppress(OSError), contextlib.ExitStack() as sockets:
            sockets.enter_context(client)
            server = sockets.enter_context(socket.create_connection(("127.0.0.1", self.target), SECONDS))
            while True:
                source = select.select([client, server], [], [])[0][0]
                if not (data := source.recv(65536)):
                    return
                if self._catches and source is client and b"commit\0" in data.lower():
                    sockets.pop_all()
                    self._commits.put(Commit(data, client, server))
                    return
                (server if source is client else client).sendall(data)
