"""The rules of ``spec.postgresql.tuning: auto``: parameters that fit a member's size.

Invariant: each of them takes only a reload, so neither tuning nor a resize restarts a server. The image already derives
``shared_buffers`` and ``max_connections``. ``benchmarks/tuning.py`` measures the rules.

An update of the operator must change no setting of a running cluster, so other rules need another value of the field.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from pgdiagnosis.units import counted, size

MB, GB = 2**20, 2**30
COMPRESSION, LZ4_SINCE = "wal_compression", 15
WAL_VOLUME_SHARE = 4


@dataclass(frozen=True, kw_only=True)
class MemberSize:
    """Input of the rules, in bytes. ``memory`` and ``cores`` are limits, or 0 if there are none.

    A volume is 0 if it holds no WAL. ``connections`` and ``buffers`` are 0 if the image sets them.
    """

    major: int
    memory: int
    cores: int
    volume: int
    wal_volume: int = 0
    segment: int = 16 * MB
    connections: int = 0
    buffers: int = 0
    vacuum_workers: int = 5


@dataclass(frozen=True)
class Tuned:
    """A derived parameter, as the status lists it."""

    name: str
    value: str
    reason: str


def tune(member: MemberSize) -> Iterator[Tuned]:
    """Yield the parameters. Without a limit, those that depend on it keep their defaults."""
    if member.memory:
        yield from _memory(member)
    if member.cores:
        yield from _parallelism(member.cores)
    yield _wal_size(member)
    if member.major >= LZ4_SINCE:
        yield Tuned(COMPRESSION, "lz4", "takes less CPU than pglz")


def image_connections(memory: int) -> int:
    """Return the ``max_connections`` that the image gives a new cluster with this memory limit."""
    return min(max(100, memory // (30 * MB)), 1000)


def _memory(member: MemberSize) -> Iterator[Tuned]:
    memory, limit = member.memory, f"the memory limit of {size(member.memory)}"
    yield _amount("effective_cache_size", memory * 3 // 4, f"three quarters of {limit}")

    connections = member.connections or image_connections(memory)
    free = max(0, memory - (member.buffers or memory // 5))
    # A hash may take twice work_mem, and a statement may have several.
    reason = f"a third of the {size(free)} beside shared_buffers, for {counted(connections, 'connection')}"
    yield _amount("work_mem", free // 3 // connections, reason, least=4 * MB, most=256 * MB)
    yield _amount("maintenance_work_mem", memory // 16, f"a sixteenth of {limit}", most=2 * GB)

    reason = f"an eighth of {limit}, for {counted(member.vacuum_workers, 'worker')}"
    yield _amount("autovacuum_work_mem", memory // 8 // member.vacuum_workers, reason, least=16 * MB, most=GB)


def _parallelism(cores: int) -> Iterator[Tuned]:
    """Processes beyond the CPU limit only get the whole pod throttled."""
    workers = min(cores - 1, max(2, cores // 2), 4)
    reason = f"the CPU limit allows {counted(cores, 'core')}, and the session itself uses one"
    yield Tuned("max_parallel_workers_per_gather", str(workers), reason)
    yield Tuned("max_parallel_maintenance_workers", str(workers), reason)


def _wal_size(member: MemberSize) -> Tuned:
    """The limit is soft, and slots and the archiver keep more. A larger one makes crash recovery longer."""
    shares = (
        (member.volume // 5, f"a fifth of the volume of {size(member.volume)}"),
        (member.wal_volume // WAL_VOLUME_SHARE, f"a quarter of the WAL volume of {size(member.wal_volume)}"),
    )
    amount, reason = min((share for share in shares if share[0]), default=shares[0])
    return _amount("max_wal_size", amount, reason, least=5 * member.segment, most=16 * GB)


def _amount(name: str, amount: int, reason: str, *, least: int = MB, most: int = 1024 * GB) -> Tuned:
    """Bound the amount, and spell it as ``SHOW`` does."""
    bounded = min(max(amount, least), most)
    if bounded != amount:
        reason += f", but at {'least' if bounded > amount else 'most'} {size(bounded)}"
    megabytes = bounded // MB
    return Tuned(name, f"{megabytes}MB" if megabytes % 1024 else f"{megabytes // 1024}GB", reason)
