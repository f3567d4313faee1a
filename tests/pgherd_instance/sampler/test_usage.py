"""The tag with the size and the load changes rarely, because each change is a write to the pod."""

from __future__ import annotations

import os
import random
from collections.abc import Callable
from itertools import pairwise
from pathlib import Path

from pgdiagnosis.frames import Frame, State
from pgherd_instance.sampler import usage

STATE = State(cpus=8, cpu_limit=2, data_size=2**30)


def published(directory: Path, seconds: int, frame: Callable[[int], Frame]) -> dict[int, dict[str, float]]:
    """Return each change of the tag, by its time."""
    publisher, changes, last = usage.Publisher(directory), {}, {}
    for end in range(10, seconds + 1, 10):
        publisher.add(frame(end))
        if (tag := usage.read_tag(directory)) != last:
            changes[end] = last = tag
    return changes


def test_a_busy_cluster_that_grows_slowly_keeps_its_tag(tmp_path: Path) -> None:
    noise = random.Random(1)

    def frame(end: int) -> Frame:
        state = State(cpus=8, data_size=2**30 + 1000 * end)
        return Frame(end, 10, 10, {"cpu": noise.randint(100, 300)}, state=state)

    assert [end for end in published(tmp_path, 3600, frame) if end > usage.AVERAGED] == []


def test_it_follows_a_new_load_at_most_once_a_minute(tmp_path: Path) -> None:
    def frame(end: int) -> Frame:
        return Frame(end, 10, 10, {"cpu": 10}, counters={"pool_waiting": 190 * (end > 600)}, state=STATE)

    changes = published(tmp_path, 1800, frame)
    times = list(changes)
    assert changes[10] == {"load": 1, "size": 2**30, "cpus": 2, "memory": 0}
    assert times[1] == 610
    assert min(later - earlier for earlier, later in pairwise(times)) >= 60
    assert 16 <= changes[times[-1]]["load"] <= 20


def test_the_memory_ignores_noise_and_follows_growth(tmp_path: Path) -> None:
    noise = random.Random(1)

    def frame(end: int) -> Frame:
        memory = (400 if end > 1800 else 200) + noise.randint(-15, 15)
        return Frame(end, 10, state=State(data_size=2**30, memory_used=memory * 2**20))

    changes = {end: tag["memory"] / 2**20 for end, tag in published(tmp_path, 3600, frame).items()}
    assert [end for end in changes if end <= 1800 or end > 1800 + usage.AVERAGED + usage.PAUSE] == [10]
    assert 360 <= changes[max(changes)] <= 415


def test_the_first_size_does_not_wait(tmp_path: Path) -> None:
    changes = published(tmp_path, 200, lambda end: Frame(end, 10, state=STATE if end > 10 else State(cpu_limit=2)))
    assert list(changes) == [10, 20]


def test_it_keeps_the_size_while_the_server_is_down_and_expires_with_its_sampler(tmp_path: Path) -> None:
    changes = published(tmp_path, 200, lambda end: Frame(end, 10, state=STATE if end == 10 else State(cpu_limit=2)))
    assert list(changes) == [10]
    os.utime(tmp_path / usage.FILE, (0, 0))
    assert usage.read_tag(tmp_path) == {}
