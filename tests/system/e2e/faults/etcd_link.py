"""The network between pods and etcd, which can be cut for single processes.

On loopback addresses, all pods connect from the same address. So a connection is identified by its socket's owner.
"""

from __future__ import annotations

import contextlib
import select
import socket
import threading
from collections.abc import Iterator
from socketserver import BaseRequestHandler, ThreadingTCPServer

import psutil

from tests.support.servers.etcd_server import Etcd, etcd_server


class EtcdLink(ThreadingTCPServer):
    """Clients of ``host`` reach ``etcd``, which advertises that address too."""

    daemon_threads = True
    etcd: Etcd

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Connection)
        self.host = "{}:{}".format(*self.server_address)
        self._isolated: list[list[int]] = []

    @contextlib.contextmanager
    def cut(self, pids: list[int]) -> Iterator[None]:
        """Pass nothing from or to these processes. A connection that carries data meanwhile stays silent for good."""
        self._isolated.append(pids)
        try:
            yield
        finally:
            self._isolated.remove(pids)

    def is_cut(self, client: tuple[str, int]) -> bool:
        return any(client in _own_addresses(pid) for pids in list(self._isolated) for pid in pids)


def _own_addresses(pid: int) -> list[tuple[str, int]]:
    with contextlib.suppress(psutil.Error):
        return [connection.laddr for connection in psutil.Process(pid).net_connections("tcp4")]
    return []


class _Connection(BaseRequestHandler):
    server: EtcdLink

    def handle(self) -> None:
        etcd, is_cut = self.server.etcd, False
        with contextlib.suppress(OSError), socket.create_connection((etcd.address, etcd.port)) as upstream:
            other = {self.request: upstream, upstream: self.request}
            while data := (source := select.select(list(other), [], [])[0][0]).recv(1 << 16):
                if not (is_cut := is_cut or self.server.is_cut(self.client_address)):
                    other[source].sendall(data)


@contextlib.contextmanager
def etcd_link() -> Iterator[EtcdLink]:
    """Run an etcd behind a link."""
    with EtcdLink() as link, etcd_server(advertised=link.host) as link.etcd:
        threading.Thread(target=link.serve_forever, daemon=True).start()
        try:
            yield link
        finally:
            link.shutdown()
