"""Client for one member's Patroni REST API, over HTTP on port 8008 (spec lifecycle 3.5, spec instance 2.6).

Invariant: the error type tells whether Patroni may have acted. PatroniError is a refusal, and nothing happened.
Unreachable means no response, and the request may still be running. The caller must then observe before retrying, so
nothing is retried here.
"""

from __future__ import annotations

import ipaddress
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from pgherd.errors import PatroniError, Unreachable
from pgherd.facts.members import Configuration, MemberStatus, PatroniCluster
from pgherd.facts.secret import Secret
from pgherd.facts.unknown import Unknown
from pgherd.http_library import aiohttp
from pgherd.patroni.answers import cluster_view, member_status
from pgherd.patroni.login import USER
from pgjobs.right_to_lead import Grant
from pgjobs.writer import EXPECTED

PORT = 8008
UNAUTHORIZED = 401
TIMEOUT = 30.0
"""Seconds to wait for a read request, as in the Zalando operator."""
RESTART_TIMEOUT = 30.0
"""Seconds to wait for a restart. A longer one continues, and must not block the cluster's status and other work."""
SWITCHOVER_TIMEOUT = 90.0
"""Patroni answers when it is over, after at most ``2 * max(10, loop_wait)`` seconds; 40 is a long ``loop_wait``."""


class PatroniClient:
    """One member, reached through a session that all members of all clusters share.

    Every method raises Unreachable or PatroniError, which holds Patroni's own words and the HTTP status.
    """

    def __init__(
        self,
        session: aiohttp.ClientSession,
        address: str,
        *,
        port: int = PORT,
        timeout: float = TIMEOUT,
        passwords: Sequence[Secret] = (),
    ) -> None:
        """Raise Unreachable unless ``address`` is an IPv4 or IPv6 address.

        ``passwords`` are tried in order (:mod:`pgherd.patroni.login`).
        """
        try:
            ip = ipaddress.ip_address(address)
        except ValueError:
            raise Unreachable(f"Patroni: {address!r} is not an IP address; the pod has none yet") from None
        host = f"[{ip}]" if ip.version == 6 else str(ip)
        self._base = f"http://{host}:{port}"
        self._session = session
        self._timeout = timeout
        self._logins = [aiohttp.encode_basic_auth(USER, password.reveal()) for password in passwords]

    def __repr__(self) -> str:
        return f"PatroniClient({self._base})"

    async def cluster(self) -> PatroniCluster:
        """Members and leader (``GET /cluster``); ``dynamic`` is left unknown."""
        return cluster_view(await self._object("GET", "/cluster"))

    async def view(self) -> PatroniCluster:
        """:meth:`cluster` with the dynamic configuration, or the reason why that could not be read."""
        cluster = await self.cluster()
        dynamic: Configuration | Unknown
        try:
            dynamic = await self.config()
        except (PatroniError, Unreachable) as error:
            dynamic = Unknown(str(error))
        return replace(cluster, dynamic=dynamic)

    async def status(self) -> MemberStatus:
        """Return the member's own status (``GET /patroni``). This works while PostgreSQL is down."""
        return member_status(await self._object("GET", "/patroni"))

    async def config(self) -> Configuration:
        """The dynamic configuration. PatroniError with code 502 while the cluster is not bootstrapped."""
        return await self._object("GET", "/config")

    async def patch_config(self, patch: Mapping[str, Any], *, expects: str = "") -> Configuration:
        """Merge ``patch`` into the dynamic configuration (None removes a key) and return the result.

        On Kubernetes :meth:`config` answers from Patroni's watch and may for a moment not show the change yet.
        pgherd's image answers 412 unless the configuration has the version ``expects``.
        """
        return await self._object("PATCH", "/config", json=patch, headers={EXPECTED: expects} if expects else {})

    async def switchover(self, leader: str, candidate: str) -> str:
        """Move leadership from ``leader`` to ``candidate``, wait for it, and return Patroni's message.

        Patroni refuses if ``leader`` is not the leader.
        """
        body = {"leader": leader, "member": candidate}
        return await self._text("POST", "/switchover", json=body, timeout=SWITCHOVER_TIMEOUT)

    async def failover(self, candidate: str) -> str:
        """Promote ``candidate`` in a cluster without a healthy leader, and wait for it."""
        return await self._text("POST", "/failover", json={"candidate": candidate}, timeout=SWITCHOVER_TIMEOUT)

    async def restart(self, *, only_if_pending: bool = True) -> str:
        """Restart this member's PostgreSQL, and wait for at most :data:`RESTART_TIMEOUT`.

        With ``only_if_pending`` Patroni itself checks, at that moment, that a restart is pending, and refuses with 503
        when it is not, so that a stale plan restarts nothing.
        """
        # The mere presence of the key is the condition, whatever its value.
        conditions = {"restart_pending": True} if only_if_pending else {}
        return await self._text("POST", "/restart", json=conditions, timeout=RESTART_TIMEOUT)

    async def reinitialize(self, *, force: bool = False) -> str:
        """Throw this replica's data away and copy it again; returns when that has begun. A leader refuses (503)."""
        return await self._text("POST", "/reinitialize", json={"force": force})

    async def reload(self) -> str:
        """Make the member read its local configuration again."""
        return await self._text("POST", "/reload")

    async def release(self, leader: str, version: str) -> str:
        """Free the lock of another member in etcd; 409 if it no longer has this version. Only pgherd's image can."""
        return await self._text("POST", "/release", json={"leader": leader, "version": version})

    async def lead(self, grant: Grant) -> str:
        """Let the member take the free lock; 409 if the grant is outdated. Only pgherd's image can."""
        return await self._text("POST", "/lead", json=asdict(grant))

    async def step_aside(self) -> str:
        """Wait until another replica is synchronous instead; 503 without a running primary. Only pgherd's image can."""
        return await self._text("POST", "/step_aside", timeout=SWITCHOVER_TIMEOUT)

    async def copy_slots(self) -> str:
        """Make a replica copy the slots of clients, and return its state; 503 after a failure. Needs pgherd's image."""
        return await self._text("POST", "/copy_slots")

    async def delete_keys(self) -> str:
        """Make the member remove the cluster's keys from etcd if it is the last to stop. Only pgherd's image can."""
        return await self._text("POST", "/forget")

    async def _object(
        self, method: str, path: str, *, json: Mapping[str, Any] | None = None, headers: Mapping[str, str] = {}
    ) -> Mapping[str, Any]:
        async with self._answer(method, path, json, self._timeout, headers) as answer:
            try:
                body = await answer.json(content_type=None)
            except ValueError:
                body = None
        if not isinstance(body, dict):
            raise PatroniError(f"Patroni {self._base}: {method} {path}: the answer is not a JSON object")
        return body

    async def _text(
        self, method: str, path: str, *, json: Mapping[str, Any] | None = None, timeout: float | None = None
    ) -> str:
        # An empty object instead of no body: Patroni answers 411 to a POST without content length.
        async with self._answer(method, path, {} if json is None else json, timeout or self._timeout) as answer:
            return (await answer.text(errors="replace")).strip()

    @asynccontextmanager
    async def _answer(
        self, method: str, path: str, json: Mapping[str, Any] | None, timeout: float, headers: Mapping[str, str] = {}
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        """Yield a successful response. GET needs no login. A rejected login has no effect, so the next is tried."""
        limit = aiohttp.ClientTimeout(total=timeout, sock_connect=min(self._timeout, 10.0))
        *previous, last = [""] if method == "GET" or not self._logins else self._logins
        try:
            for login in (*previous, last):
                sent = {**headers, "Authorization": login} if login else headers
                async with self._session.request(
                    method, self._base + path, json=json, headers=sent, timeout=limit
                ) as answer:
                    if answer.status == UNAUTHORIZED and login is not last:
                        continue
                    await self._check(method, path, answer)
                    yield answer
                    return
        except (aiohttp.ClientError, TimeoutError) as error:
            raise self._unreachable(method, path, error) from error

    async def _check(self, method: str, path: str, answer: aiohttp.ClientResponse) -> None:
        if 200 <= answer.status < 300:
            return
        text = " ".join((await answer.text(errors="replace")).split())
        # Without an explanation of its own, Patroni sends the error page of Python's HTTP server.
        message = text[:500] if text and not text.startswith("<!DOCTYPE") else answer.reason
        raise PatroniError(
            f"Patroni {self._base}: {method} {path} refused ({answer.status}): {message}", code=answer.status
        )

    def _unreachable(self, method: str, path: str, error: Exception) -> Unreachable:
        cause = str(error) or ("no answer in time" if isinstance(error, TimeoutError) else type(error).__name__)
        return Unreachable(f"Patroni {self._base}: {method} {path}: {cause}")


@dataclass(frozen=True)
class Members:
    """Creates clients for the members of one cluster."""

    session: aiohttp.ClientSession = field(repr=False)
    passwords: tuple[Secret, ...] = ()

    def at(self, address: str, timeout: float = TIMEOUT) -> PatroniClient:
        """The member with this IP."""
        return PatroniClient(self.session, address, timeout=timeout, passwords=self.passwords)
