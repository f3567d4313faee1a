"""A standby leader without a WAL receiver publishes an old timeline

## What happens

Without a WAL receiver, `Ha.touch_member` publishes the timeline of the last restartpoint. After a failover of the
source, that is the previous timeline, although the standby leader has replayed the new one. Its replicas publish the
new one, so the members seem to be on different timelines.

## What should happen

The member key has the timeline that the standby leader replays.

## A possible fix

Use `get_replica_timeline()` for a standby leader if `received_timeline()` is empty.
"""

from __future__ import annotations

from harness import Setting, main, until
from patroni.postgresql.misc import PostgresqlRole


def the_previous_timeline_is_published(setting: Setting) -> bool:
    first = setting.data("first").initdb()
    source, data = first.copy_as_standby("source"), first.copy_as_standby("standby")
    source.start()
    source.sql("SELECT pg_promote()", "CREATE TABLE on_timeline_2 ()")
    source.stop()
    data.receive_wal(source)
    member = setting.member(data)
    assert member.postgresql.follow(None, PostgresqlRole.STANDBY_LEADER)
    until(lambda: data.sql("SELECT to_regclass('on_timeline_2')"))
    assert member.ha.touch_member()
    published = until(lambda: member.dcs.get_cluster().get_member("standby")).data["timeline"]
    assert published in (1, 2)
    return bool(published == 1)


CASES = (the_previous_timeline_is_published,)
NEEDS = ("--etcd", "--programs")

if __name__ == "__main__":
    main(__doc__, CASES, NEEDS)
