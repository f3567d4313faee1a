"""A promoted server accepts no writes if its summarizer cannot read the WAL."""

from __future__ import annotations

from tests.pgherd_instance.patroni.fixes.setting import Setting, cycle, until

SUMMARIES = {"summarize_wal": "on", "archive_mode": "on", "archive_command": "true"}
STARTUP = "SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'startup'"


def a_promotion_waits_for_a_summary(setting: Setting) -> bool:
    """A WAL segment before the last checkpoint is missing. Only the summarizer needs it."""
    data = setting.data("one").initdb()
    data.start()
    switch = ("CREATE TEMPORARY TABLE t ()", "SELECT pg_walfile_name(pg_switch_wal())")
    segments = [data.sql(*switch) for _ in range(3)]
    data.stop()
    (data.path / "pg_wal" / segments[1]).unlink()
    (data.path / "standby.signal").touch()
    member = setting.member(data, postgresql={"parameters": SUMMARIES})
    until(lambda: cycle(member).startswith("promoted self"))
    until(lambda: data.sql("SELECT NOT pg_is_in_recovery()") or data.sql(STARTUP) == "WalSummaryReady")
    cycle(member)
    return bool(data.sql("SELECT pg_is_in_recovery()"))


CASES = (a_promotion_waits_for_a_summary,)
