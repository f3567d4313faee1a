"""Defaults that follow memory (spec instance 1.7).

Libraries to preload and extensions that a database owner may create (spec instance 1.8).

A generated entry whose library is not installed is dropped, because PostgreSQL would not start; what a user asks for is
never dropped.

Who may connect (spec instance 1.9). ``md5`` also accepts SCRAM verifiers.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from pgherd_instance.config.environment import Environment


def shared_buffers(memory_mb: int, *, kubernetes: bool) -> str:
    """A fifth of the memory on Kubernetes, a quarter elsewhere."""
    return f"{memory_mb // (5 if kubernetes else 4)}MB"


def max_connections(memory_mb: int) -> int:
    return min(max(100, memory_mb // 30), 1000)


BASE = ("bg_mon", "pg_stat_statements", "pgextwlist", "pg_auth_mon", "set_user")
EXTENSIONS = (
    "btree_gin", "btree_gist", "citext", "extra_window_functions", "first_last_agg", "hll", "hstore", "hypopg",
    "intarray", "ltree", "pgcrypto", "pgq", "pgq_node", "pg_trgm", "postgres_fdw", "roaringbitmap", "tablefunc",
    "uuid-ossp", "vector",
)  # fmt: skip


@dataclass(frozen=True)
class Extra:
    name: str
    preloaded: bool
    allowed: bool


EXTRAS = (
    Extra("timescaledb", preloaded=True, allowed=True),
    Extra("pg_cron", preloaded=True, allowed=False),
    Extra("pg_stat_kcache", preloaded=True, allowed=False),
    Extra("pg_partman", preloaded=False, allowed=True),
)


def libraries(installed: frozenset[str], *, pg_mon: bool) -> tuple[list[str], list[str]]:
    """(to preload, wanted but not installed), each in order."""
    wanted = [*BASE, *(extra.name for extra in EXTRAS if extra.preloaded), *(["pg_mon"] if pg_mon else [])]
    return [name for name in wanted if name in installed], [name for name in wanted if name not in installed]


def extensions() -> list[str]:
    return [*EXTENSIONS, *(extra.name for extra in EXTRAS if extra.allowed)]


def hba_lines(environment: Environment, *, pam: bool) -> list[str]:
    """First match wins. ``pam`` says that the server knows the method; without it the line would stop the server."""
    human = f"+{environment.human_role}"
    replication = environment.replication.name
    with_pam = bool(environment.pam_oauth2) and pam

    def people(address: str) -> list[str]:
        return [f"hostssl all {human} {address} pam"] if with_pam else []

    return [
        "local all all trust",
        *people("127.0.0.1/32"),
        "host all all 127.0.0.1/32 md5",
        *people("::1/128"),
        "host all all ::1/128 md5",
        f"local replication {replication} trust",
        f"hostssl replication {replication} all md5",
        *([] if environment.allow_nossl else ["hostnossl all all all reject"]),
        *people("all"),
        "host all all all md5" if environment.allow_nossl else "hostssl all all all md5",
    ]


def complete_hba(user: Sequence[str], environment: Environment) -> tuple[list[str], list[str]]:
    """(the user's lines, then what the cluster itself cannot do without; the lines that were added).

    The reference takes the list as it is. Without a ``local`` line Patroni cannot reach its own server and without a
    replication line no replica can join, so both are added at the end, where they take nothing from the user's lines.
    """
    replication = environment.replication.name
    added = []
    if not any(line.split()[:1] == ["local"] and line.split()[1:2] != ["replication"] for line in user):
        added.append(f"local all {environment.superuser.name} trust")
    if not any("replication" in field for line in user for field in line.split()[1:2]):
        added += [f"local replication {replication} trust", f"hostssl replication {replication} all md5"]
    return [*user, *added], added
