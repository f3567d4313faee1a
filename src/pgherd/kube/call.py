"""An API request, independent of the connection that sends it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Protocol

from pgherd.kube.lease_guard import LeaseGuard


@dataclass(frozen=True)
class TimeLimits:
    """Timeouts in seconds: for the whole call, for connecting, and between two reads. None means no limit."""

    total: float | None = 60
    connect: float = 10
    silence: float | None = None


@dataclass(frozen=True)
class Call:
    """One request. ``action`` (verb and object) names it in errors. ``urgent`` requests bypass the rate limit.

    ``guard`` is checked just before the request is sent, after any wait for the rate limit.
    """

    method: str
    path: str
    action: str
    parameters: Mapping[str, str] = field(default_factory=dict)
    body: Any = field(default=None, repr=False)
    content_type: str = "application/json"
    limits: TimeLimits = TimeLimits()
    urgent: bool = False
    guard: LeaseGuard | None = field(default=None, repr=False)


class Fetcher(Protocol):
    """The part of a connection that a reader needs."""

    @property
    def server(self) -> str:
        """Base URL."""

    async def fetch(self, call: Call) -> bytes:
        """Return the response body. Raises the exceptions of :mod:`pgherd.errors`."""
