"""A promoted server keeps the lock but accepts no writes if its WAL summarizer fails

## What happens

With `summarize_wal` and archiving, a promoted server stays in recovery until its last WAL is summarized. If the
summarizer cannot read a segment, the startup process waits forever in `WalSummaryReady`. That wait is in PostgreSQL,
but Patroni does not notice it: `Postgresql._wait_promote` gives up after `loop_wait`, and the member keeps the leader
lock.

## What should happen

The leader accepts writes soon after its promotion.

## A possible fix

If the startup process stays in `WalSummaryReady`, restart the server with `summarize_wal = off`. A reload does not end
the wait. The new timeline already exists, so no commit is lost.
"""

from __future__ import annotations

from functools import partial

from harness import Setting, cycle, main, until

SUMMARIES = {"summarize_wal": "on", "archive_mode": "on", "archive_command": "true"}
STARTUP = "SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'startup'"


def a_promotion_waits_for_a_summary(setting: Setting, seconds: int) -> bool:
    """A WAL segment that only the summarizer needs is missing. Recovery takes ``seconds`` to end."""
    data = setting.data("one").initdb()
    data.start()
    switch = ("CREATE TEMPORARY TABLE t ()", "SELECT pg_walfile_name(pg_switch_wal())")
    segments = [data.sql(*switch) for _ in range(3)]
    data.stop()
    (data.path / "pg_wal" / segments[1]).unlink()
    (data.path / "standby.signal").touch()
    section = {"parameters": SUMMARIES, "recovery_conf": {"recovery_end_command": f"sleep {seconds}"}}
    member = setting.member(data, loop_wait=10, postgresql=section)
    until(lambda: cycle(member).startswith("promoted self"))
    until(lambda: data.sql("SELECT NOT pg_is_in_recovery()") or data.sql(STARTUP) == "WalSummaryReady")
    return bool(data.sql("SELECT pg_is_in_recovery()"))


CASES = tuple(partial(a_promotion_waits_for_a_summary, seconds=seconds) for seconds in (0, 3))
NEEDS = ("--etcd", "--programs")

if __name__ == "__main__":
    main(__doc__, CASES, NEEDS)
