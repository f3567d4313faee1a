"""A standby leader that does not stream publishes an old timeline."""

from __future__ import annotations

from patroni.postgresql.misc import PostgresqlRole

from tests.pgherd_instance.patroni.fixes.setting import Setting, until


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
