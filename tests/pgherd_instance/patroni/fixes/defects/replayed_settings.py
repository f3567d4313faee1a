"""A replica never starts again after two parameters have peaked at different times

## What happens

PostgreSQL aborts recovery at a record in which the primary's `max_connections`, or a similar parameter, exceeds the
local value. `ConfigHandler.effective_configuration` consults only `pg_controldata`, which has the values of the last
replayed record. If two parameters peaked at different times since the last restartpoint, each start fails at the peak
of the other one.

## What should happen

The replica starts with values that suffice for all WAL that it must replay, and reports a pending restart.

## A possible fix

Keep the highest required value of each parameter across failed starts, until a start succeeds.
"""

from __future__ import annotations

from harness import Setting, main, until


def each_start_fails_at_the_other_peak(setting: Setting) -> bool:
    primary = setting.data("primary").initdb()
    data = primary.copy_as_standby("replica")
    for table, peak in (("first", {"max_connections": 150}), ("second", {"max_worker_processes": 20})):
        primary.start(**peak)
        primary.sql(f"CREATE TABLE {table} ()")
        primary.stop()
    data.receive_wal(primary)
    data.start(max_connections=150, max_worker_processes=20, logging_collector="on")
    until(lambda: data.sql("SELECT to_regclass('second')"))
    data.stop("immediate")
    server = setting.member(data, postgresql={"parameters": {"logging_collector": "on"}}).postgresql
    return not any(server.follow(None) for _ in range(4))


CASES = (each_start_fails_at_the_other_peak,)
NEEDS = ("--etcd", "--programs")

if __name__ == "__main__":
    main(__doc__, CASES, NEEDS)
