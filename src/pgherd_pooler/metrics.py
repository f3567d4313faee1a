"""Metrics of PgBouncer, with the names and labels of pgbouncer_exporter. The figures of all processes are added."""

from __future__ import annotations

import threading
from collections.abc import Iterator, Sequence
from http.server import BaseHTTPRequestHandler

from pgherd_pooler.console import Row, show
from pgherd_pooler.listener import Listener

PORT = 8080
"""The network policy opens this port, as for the database pods."""
AFTER_GATE = 2
"""In a database pod, the sampler has that port. There, each of the two poolers adds this to the port of its gate."""
MICROSECONDS = 1e-6
_POOLS = {
    "cl_active": "client_active_connections",
    "cl_waiting": "client_waiting_connections",
    "sv_active": "server_active_connections",
    "sv_idle": "server_idle_connections",
    "sv_used": "server_used_connections",
    "sv_tested": "server_testing_connections",
    "sv_login": "server_login_connections",
}
_STATS = {
    "total_query_count": ("queries_pooled_total", 1),
    "total_query_time": ("queries_duration_seconds_total", MICROSECONDS),
    "total_xact_count": ("sql_transactions_pooled_total", 1),
    "total_xact_time": ("server_in_transaction_seconds_total", MICROSECONDS),
    "total_wait_time": ("client_wait_seconds_total", MICROSECONDS),
    "total_received": ("received_bytes_total", 1),
    "total_sent": ("sent_bytes_total", 1),
}
_DATABASES = ("pool_size", "max_connections", "current_connections")
_CONFIG = {"max_client_conn": "max_client_connections", "max_user_connections": "max_user_connections"}
_LONGEST_WAIT = "pools_client_maxwait_seconds"


def serve(sockets: Sequence[str], port: str, address: tuple[str, int]) -> None:
    """Answer every GET with the metrics, in a background thread. Raises OSError if the address is in use."""

    class Handler(BaseHTTPRequestHandler):
        timeout = 10

        def do_GET(self) -> None:
            body = exposition(sockets, port).encode()
            self.send_response(200)
            self.send_header("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            """Log nothing: scrapes would flood the pod's log."""

    server = Listener(address, Handler)
    threading.Thread(target=server.serve_forever, args=(3600,), name="metrics", daemon=True).start()


def exposition(sockets: Sequence[str], port: str) -> str:
    """Render Prometheus' text format."""
    totals = {"up": 1.0}
    try:
        for socket in sockets:
            for series, value in _samples(*show(socket, port, "POOLS", "STATS", "DATABASES", "CONFIG")):
                earlier = totals.get(series, 0.0)
                totals[series] = max(earlier, value) if series.startswith(_LONGEST_WAIT) else earlier + value
    except OSError:
        totals = {"up": 0.0}
    return "".join(f"pgbouncer_{series} {value!r}\n" for series, value in sorted(totals.items()))


def longest_wait(pool: Row) -> float:
    """Return the seconds that the pool's first client has waited."""
    return int(pool["maxwait"]) + int(pool["maxwait_us"]) * MICROSECONDS


def _samples(
    pools: list[Row], stats: list[Row], databases: list[Row], config: list[Row]
) -> Iterator[tuple[str, float]]:
    for pool in pools:
        labels = _labels(pool, "database", "user")
        yield from ((f"pools_{name}{labels}", float(pool[column])) for column, name in _POOLS.items())
        yield f"{_LONGEST_WAIT}{labels}", longest_wait(pool)
    for row in stats:
        labels = _labels(row, "database")
        for column, (name, unit) in _STATS.items():
            # Newer versions of the exporter have the longer prefix, and dashboards exist for both.
            yield from ((f"{prefix}_{name}{labels}", float(row[column]) * unit) for prefix in ("stats", "stats_totals"))
    for row in databases:
        labels = _labels(row, "name", "host", "port", "database", "force_user", "pool_mode")
        yield from ((f"databases_{column}{labels}", float(row[column])) for column in _DATABASES)
    yield from ((f"config_{_CONFIG[row['key']]}", float(row["value"])) for row in config if row["key"] in _CONFIG)


def _labels(row: Row, *names: str) -> str:
    escaped = (row[name].replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n") for name in names)
    return "{" + ",".join(f'{name}="{value}"' for name, value in zip(names, escaped, strict=True)) + "}"
