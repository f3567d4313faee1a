"""Service addresses: a TCP proxy that follows the Endpoints.

Each Service port listens on the cluster IP only while it has a ready target; otherwise the kernel refuses connections.
Connections to a target are closed when it leaves the Endpoints, so no client stays on the old primary after a
switchover. As with kube-proxy, connections to an unready or terminating pod stay open, so a late probe breaks nothing
and a pod can drain. A load balancer's address is the cluster IP.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import logging
from collections.abc import Container
from dataclasses import dataclass, field

from localkube.api import Api, Event, Object, Status

LOG = logging.getLogger(__name__)
RETRY = 1.0
Target = tuple[str, int]


class _Half(asyncio.Protocol):
    """One side of a connection. Its data is forwarded to ``other`` with backpressure."""

    def __init__(self) -> None:
        self.transport: asyncio.Transport | None = None
        self.other: _Half | None = None
        self.ended = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport

    def data_received(self, data: bytes) -> None:
        if self.other and self.other.transport:
            self.other.transport.write(data)

    def eof_received(self) -> bool:
        """True keeps this half open for what the other side still has to say."""
        self.ended = True
        if self.other and self.other.transport and not self.other.ended:
            self.other.transport.write_eof()
            return True
        return False

    def connection_lost(self, error: Exception | None) -> None:
        if self.other and self.other.transport:
            self.other.transport.close()

    def pause_writing(self) -> None:
        if self.other and self.other.transport:
            self.other.transport.pause_reading()

    def resume_writing(self) -> None:
        if self.other and self.other.transport:
            self.other.transport.resume_reading()


class _Client(_Half):
    def __init__(self, listener: Listener) -> None:
        super().__init__()
        self._listener = listener
        self._dial: asyncio.Task[None] | None = None
        self.target: Target | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self._listener.sessions.add(self)
        self._dial = asyncio.create_task(self._connect())

    async def _connect(self) -> None:
        assert self.transport
        # Before Python 3.11.4, pausing in connection_made has no effect. This task starts before the first read.
        self.transport.pause_reading()
        loop = asyncio.get_running_loop()
        for target in self._listener.candidates():
            self.target = target
            try:
                _, server = await loop.create_connection(_Half, *target)
            except OSError:
                continue
            if target in self._listener.targets and not self.transport.is_closing():
                self.other, server.other = server, self
                self.transport.resume_reading()
                return
            if server.transport:
                server.transport.abort()
        self.transport.abort()

    def cut(self) -> None:
        if self._dial:
            self._dial.cancel()
        for half in (self, self.other):
            if half and half.transport:
                half.transport.abort()

    def connection_lost(self, error: Exception | None) -> None:
        self._listener.sessions.discard(self)
        super().connection_lost(error)


@dataclass
class Listener:
    """One port of one service."""

    address: str
    port: int
    targets: tuple[Target, ...] = ()
    sessions: set[_Client] = field(default_factory=set)
    _server: asyncio.Server | None = None
    _counter: itertools.count[int] = field(default_factory=itertools.count)

    def candidates(self) -> tuple[Target, ...]:
        """Return all targets in round-robin order."""
        start = next(self._counter) % len(self.targets) if self.targets else 0
        return self.targets[start:] + self.targets[:start]

    async def follow(
        self, targets: tuple[Target, ...], unready: tuple[Target, ...] = (), draining: Container[str] = ()
    ) -> None:
        """Send new sessions to ``targets``. Those to ``unready`` targets and ``draining`` addresses continue.

        :raises OSError: the address or port cannot be listened on.
        """
        self.targets = targets
        for session in list(self.sessions):
            # A new session has no target yet, and will choose among these.
            if session.target is None or session.target in (*targets, *unready):
                continue
            if session.other is None or session.target[0] not in draining:
                session.cut()
        if targets and not self._server:
            loop = asyncio.get_running_loop()
            self._server = await loop.create_server(lambda: _Client(self), self.address, self.port, backlog=512)
        elif not targets:
            self._refuse()

    def _refuse(self) -> None:
        """Stop accepting connections."""
        if self._server:
            self._server.close()
            self._server = None

    def close(self) -> None:
        self._refuse()
        for session in list(self.sessions):
            session.cut()


class ServiceProxy:
    """:meth:`run` is a ``Runner``."""

    def __init__(self) -> None:
        self._listeners: dict[tuple[str, str, str, int], Listener] = {}
        self._closed = False

    async def run(self, api: Api) -> None:
        self._closed = False
        try:
            async with asyncio.TaskGroup() as group:
                async for event in api.watch("services", "endpoints"):
                    key = (event.object["metadata"]["namespace"], event.object["metadata"]["name"])
                    if await self._follow(api, event, *key):
                        group.create_task(self._again(api, event, *key))
        finally:
            self.close()

    def close(self) -> None:
        """Close all connections and accept none until the next :meth:`run`."""
        self._closed = True
        for listener in self._listeners.values():
            listener.close()

    async def _again(self, api: Api, event: Event, namespace: str, name: str) -> None:
        failed = True
        while failed:
            await asyncio.sleep(RETRY)
            failed = await self._follow(api, event, namespace, name)

    async def _follow(self, api: Api, event: Event, namespace: str, name: str) -> bool:
        """Bring the listeners of one service up to date; True if one could not be opened."""
        desired = {} if self._closed else self._desired(api, namespace, name)
        ours = [key for key in self._listeners if key[:2] == (namespace, name)]
        for key in [key for key in ours if key[2:] not in desired]:
            self._listeners.pop(key).close()
        failed = False
        for (address, port), (targets, unready) in desired.items():
            listener = self._listeners.setdefault((namespace, name, address, port), Listener(address, port))
            try:
                await listener.follow(targets, unready, _terminating(api, namespace))
            except OSError as error:
                LOG.warning("service %s/%s: cannot listen on %s:%d: %s", namespace, name, address, port, error)
                failed = True
        return failed

    @staticmethod
    def _desired(
        api: Api, namespace: str, name: str
    ) -> dict[tuple[str, int], tuple[tuple[Target, ...], tuple[Target, ...]]]:
        """Map each address and port to its ready and unready targets."""
        with contextlib.suppress(Status):
            service = api.get("services", namespace, name)
            address = service["spec"].get("clusterIP") or "None"
            if address == "None" or service["spec"].get("type") == "ExternalName":
                return {}
            try:
                subsets = api.get("endpoints", namespace, name).get("subsets") or []
            except Status:
                subsets = []
            if service["spec"].get("type") == "LoadBalancer":
                ingress = {"status": {"loadBalancer": {"ingress": [{"ip": address}]}}}
                api.patch("services", namespace, name, ingress, subresource="status")
            ports = service["spec"].get("ports") or []
            return {
                (address, int(port["port"])): (
                    _targets(port, subsets, len(ports), "addresses"),
                    _targets(port, subsets, len(ports), "notReadyAddresses"),
                )
                for port in ports
            }
        return {}


def _terminating(api: Api, namespace: str) -> set[str]:
    """Return the addresses of terminating pods."""
    pods = (pod for pod in api.list("pods", namespace) if pod["metadata"].get("deletionTimestamp"))
    return {address for pod in pods if (address := (pod.get("status") or {}).get("podIP"))}


def _targets(port: Object, subsets: list[Object], number_of_ports: int, kind: str) -> tuple[Target, ...]:
    """The addresses of this kind behind a service's port: endpoints' ports go by name, a lone one may have none."""
    found: dict[Target, None] = {}
    for subset in subsets:
        offered = subset.get("ports") or []
        for there in offered:
            alone = number_of_ports == len(offered) == 1
            if there.get("name", "") == port.get("name", "") or alone:
                for address in subset.get(kind) or []:
                    found[(address["ip"], int(there["port"]))] = None
    return tuple(found)
