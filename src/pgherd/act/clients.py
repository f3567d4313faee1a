"""The clients and connection details that executors use."""

from __future__ import annotations

from dataclasses import dataclass, field

from pgherd.act.running_step import RunningStep
from pgherd.facts.key import Key
from pgherd.facts.observed import Observed
from pgherd.facts.poolers import Gate
from pgherd.facts.secret import Secret
from pgherd.http_library import aiohttp
from pgherd.kube.client import Kube
from pgherd.postgres.connection import Address


@dataclass(frozen=True)
class Clients:
    """``kube`` refuses to write when leadership is not certain; ``http`` is the session for Patroni.

    Each pass has its own ``running``.
    """

    kube: Kube
    http: aiohttp.ClientSession = field(repr=False)
    running: RunningStep = field(default_factory=RunningStep, repr=False)

    def check_leadership(self) -> None:
        """Raise NotLeading unless this process is certainly the leader.

        Call it before changing Patroni or a database.
        """
        if self.kube.guard is not None:
            self.kube.guard.check()


@dataclass(frozen=True)
class PoolerPods:
    """The gates of the primary's pooler, and the password of the poolers' role."""

    cluster: Key
    gates: tuple[Gate, ...]
    password: Secret = field(repr=False)


@dataclass(frozen=True)
class Target:
    """The cluster to act on: its writable PostgreSQL if known, its poolers and its Patroni API passwords.

    ``observed`` is the basis of the plan. It is None for a teardown, which may release the last copy of the data.
    """

    database: Address | None = None
    poolers: PoolerPods | None = None
    patroni: tuple[Secret, ...] = ()
    observed: Observed | None = field(default=None, repr=False)
