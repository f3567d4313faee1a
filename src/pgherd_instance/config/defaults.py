"""PostgreSQL defaults: memory, preloaded libraries, allowed extensions and ``pg_hba`` (spec instance 1.7 to 1.9).

A default library that is not installed is omitted, because PostgreSQL would not start. A user's libraries never are.
"""

from __future__ import annotations

from pgherd_instance.config.environment import Environment

HELPERS_MB = 160
"""Memory of Patroni, our programs during a base backup, the kernel's tables and the programs' code."""
LEAST_BUFFERS_MB = 16


def shared_buffers(memory_mb: int, *, kubernetes: bool) -> str:
    """Return a fifth of the memory on Kubernetes, and a quarter elsewhere. Small pods get less, for their helpers."""
    affordable = max(LEAST_BUFFERS_MB, (memory_mb - HELPERS_MB) // 3)
    return f"{min(memory_mb // (5 if kubernetes else 4), affordable)}MB"


def max_connections(memory_mb: int) -> int:
    return min(max(100, memory_mb // 30), 1000)


PRELOADED = (
    "bg_mon", "pg_stat_statements", "pgextwlist", "pg_auth_mon", "set_user", "timescaledb", "pg_cron", "pg_stat_kcache",
)  # fmt: skip
EXTENSIONS = (
    "btree_gin", "btree_gist", "citext", "extra_window_functions", "first_last_agg", "hll", "hstore", "hypopg",
    "intarray", "ltree", "pgcrypto", "pgq", "pgq_node", "pg_trgm", "postgres_fdw", "roaringbitmap", "tablefunc",
    "uuid-ossp", "vector", "timescaledb", "pg_partman",
)  # fmt: skip
"""The extensions that a database owner may create."""


def libraries(installed: frozenset[str], *, pg_mon: bool) -> tuple[list[str], list[str]]:
    """Return the default libraries in load order, split into (installed, missing)."""
    desired = [*PRELOADED, *(["pg_mon"] if pg_mon else [])]
    return [name for name in desired if name in installed], [name for name in desired if name not in installed]


def library_names(setting: object) -> list[str]:
    """Split a value of ``shared_preload_libraries``."""
    return list(filter(None, (name.strip().strip('"') for name in str(setting or "").split(","))))


def hba_lines(environment: Environment, *, pam: bool) -> list[str]:
    """Return the default ``pg_hba`` lines. The first match wins, and ``md5`` also accepts SCRAM verifiers.

    ``pam`` is True if the server supports that method. Otherwise a ``pam`` line would keep it from starting.
    """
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
