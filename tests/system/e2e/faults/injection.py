"""Injects faults into a running cluster on localkube."""

from __future__ import annotations

import contextlib
import itertools
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from typing import Any

from localkube.node.volumes import claim_directory
from tests.support.platform.clusters import Cluster
from tests.support.platform.localkube_platform import LocalkubePlatform
from tests.support.platform.platforms import eventually, kill_at_once, signal_all
from tests.system.e2e.faults.etcd_link import EtcdLink
from tests.system.e2e.faults.schedule import (
    ETCD_FREEZE,
    ETCD_OUTAGE,
    FREEZE,
    FULL,
    ISOLATE,
    KILL,
    OUTAGE,
    SLOW,
    STOP,
    STUCK,
)

WORKS, RESTS = 0.05, 0.15
"""Seconds for which a slow pod runs, and then is suspended."""


class Injection:
    """``rules`` are the active fault rules. The API server forgets them when it is killed."""

    def __init__(self, machine: LocalkubePlatform, cluster: Cluster, link: EtcdLink | None = None) -> None:
        self.machine, self.cluster, self.link = machine, cluster, link
        self.rules: list[dict[str, Any]] = []
        self._is_down = False
        self._fillings = itertools.count()

    def begin(self, kind: str, pod: str) -> AbstractContextManager[None]:
        """Return a context manager that keeps the fault active during its block."""
        ways: dict[str, Callable[[str], AbstractContextManager[None]]] = {
            KILL: self._killed,
            STOP: self._stopped,
            FREEZE: lambda pod: self._still(list(self.machine.pids(pod))),
            STUCK: lambda pod: self._still(self._processes(pod, "pgherd_instance.patroni")),
            ISOLATE: self._isolated,
            SLOW: self._slow,
            FULL: self._full,
            OUTAGE: lambda _: self._outage(),
            ETCD_OUTAGE: lambda _: self.link.etcd.down(),
            ETCD_FREEZE: lambda _: self.link.etcd.frozen(),
        }
        return ways[kind](pod)

    def _processes(self, pod: str, *words: str) -> list[int]:
        return [pid for pid, line in self.machine.pids(pod).items() if any(word in line for word in words)]

    @contextlib.contextmanager
    def _killed(self, pod: str) -> Iterator[None]:
        with self._rule(action="hold-restart", name=pod):
            kill_at_once(list(self.machine.pids(pod)))
            yield

    @contextlib.contextmanager
    def _stopped(self, pod: str) -> Iterator[None]:
        self.machine.api.call("DELETE", f"{self.machine.core}/pods/{pod}")
        yield

    @contextlib.contextmanager
    def _still(self, pids: list[int]) -> Iterator[None]:
        signal_all(pids, signal.SIGSTOP)
        try:
            yield
        finally:
            signal_all(pids, signal.SIGCONT)

    @contextlib.contextmanager
    def _isolated(self, pod: str) -> Iterator[None]:
        """Cut the pod's requests to the API server and etcd, and suspend its replication."""
        replication = self._processes(pod, "walsender", "walreceiver")
        from_etcd = self.link.cut(list(self.machine.pids(pod))) if self.link else contextlib.nullcontext()
        with self._rule(action="cut-before", pod=pod, times=0), from_etcd, self._still(replication):
            yield

    @contextlib.contextmanager
    def _slow(self, pod: str) -> Iterator[None]:
        pids, over = list(self.machine.pids(pod)), threading.Event()

        def hinder() -> None:
            while not over.wait(WORKS):
                signal_all(pids, signal.SIGSTOP)
                over.wait(RESTS)
                signal_all(pids, signal.SIGCONT)

        thread = threading.Thread(target=hinder)
        thread.start()
        try:
            yield
        finally:
            over.set()
            thread.join()

    @contextlib.contextmanager
    def _full(self, pod: str) -> Iterator[None]:
        """Fill one of the member's volumes. If it has two, they take turns, beginning with the WAL's."""
        claims = self.cluster.children("persistentvolumeclaims")
        own = sorted((name for name in claims if name.endswith(f"-{pod}")), reverse=True)
        claim = claims[own[next(self._fillings) % len(own)]]
        file = claim_directory(self.machine.home, claim) / "filled-by-a-test"
        try:
            with contextlib.suppress(OSError), file.open("wb", buffering=0) as filling:
                while filling.write(bytes(1 << 16)):
                    pass
            yield
        finally:
            file.unlink(missing_ok=True)

    @contextlib.contextmanager
    def _outage(self) -> Iterator[None]:
        self.machine.kill_control_plane()
        self._is_down = True
        try:
            yield
        finally:
            self.machine.start_control_plane()
            eventually(self.machine.answers, "the API server is back")
            self._is_down = False
            self._write_rules()

    @contextlib.contextmanager
    def _rule(self, **rule: Any) -> Iterator[None]:
        self.rules.append(rule)
        self._write_rules()
        try:
            yield
        finally:
            self.rules.remove(rule)
            self._write_rules()

    def _write_rules(self) -> None:
        if self._is_down:
            return  # the end of the outage writes them
        self.machine.clear_faults()
        for rule in self.rules:
            self.machine.fault(**rule)
