"""The base of the pooler's HTTP servers."""

from __future__ import annotations

from socketserver import ThreadingTCPServer


class Listener(ThreadingTCPServer):
    """Listens at once. ``http.server`` would first look up the host's name, which takes seconds if DNS is slow."""

    allow_reuse_address = True
    daemon_threads = True
