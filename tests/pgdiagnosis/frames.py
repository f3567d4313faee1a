"""Frames for tests of the diagnosis."""

from __future__ import annotations

from typing import Any

from pgdiagnosis.causes import Cause, Kind
from pgdiagnosis.frames import Frame, State, Work
from pgdiagnosis.plans import Plan, Scan, Table

LOCKED = Cause(Kind.IDLE_TRANSACTION, "an idle transaction of psql holds a lock", "It blocks 12 sessions.", 12.0)
TEXT = "SELECT * FROM orders WHERE customer_id = $1"
ORDERS = Table("public", "orders", 400_000, size=2**26, indexes={"orders_idx": ("customer_id",)})
BY_INDEX = Plan(
    1,
    ("Index Scan using orders_idx on orders",),
    8,
    (Scan("public", "orders", False, 8, ("customer_id",), ("orders_idx",)),),
    (ORDERS,),
)


def lookup(**figures: Any) -> Work:
    """A statement that usually runs 100 times per second, for 2 ms."""
    usual = {"busy": 2, "calls": 1000, "seconds": 2, "rows": 8000, "plan": BY_INDEX}
    return Work(TEXT, "shop", "webshop", **usual | figures)


def quiet(end: float = 10_000, **fields: Any) -> Frame:
    """Ten seconds of the usual load."""
    usual = {
        "waits": {"cpu": 2},
        "statements": {"lookup": lookup()},
        "counters": {"cpu": 2, "cpu_queue": 0.1, "writes": 500, "wal": 10**6},
        "state": State(connection_limit=97, cpus=8, cpu_limit=0.5, work_mem=2**22, memory_limit=2**29),
    }
    counters = usual["counters"] | fields.pop("counters", {})
    return Frame(end, 10, 10, **usual | fields | {"counters": counters})
