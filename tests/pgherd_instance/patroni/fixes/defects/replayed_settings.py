"""A replica never starts again after two settings have peaked at different times."""

from __future__ import annotations

from tests.pgherd_instance.patroni.fixes.setting import Setting, until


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
