"""Only a replica that is behind and makes no progress is stalled."""

from __future__ import annotations

from pgherd_instance.patroni.stalled_replicas import Stalls


def test_a_slow_replica_is_not_stalled() -> None:
    stalls = Stalls()
    stalls.measure({"slow": 1, "silent": 1}, 100, now=0)
    assert stalls.measure({"slow": 2, "silent": 1}, 200, now=5) == {"slow": 0, "silent": 5}


def test_idle_time_does_not_count() -> None:
    stalls = Stalls()
    assert stalls.measure({"replica": 1}, 1, now=0) == {}
    assert stalls.measure({"replica": 1}, 2, now=60) == {"replica": 0}


def test_time_without_a_connection_does_not_count() -> None:
    stalls = Stalls()
    stalls.measure({"replica": 1}, 2, now=0)
    stalls.measure({}, 2, now=1)
    assert stalls.measure({"replica": 1}, 2, now=60) == {"replica": 0}
