"""A restarted replica votes for a candidate that lacks its commits."""

from __future__ import annotations

import functools
import json

from patroni import global_config

from tests.pgherd_instance.patroni.fixes.setting import Setting, until


def a_vote_counts_before_the_replay_ends(setting: Setting, *, mode: str) -> bool:
    """After a change of ``mode`` to ``on``, the quorum applies until the primary has processed the change."""
    primary = setting.data("primary").initdb()
    data = primary.copy_as_standby("voter")
    primary.start()
    end = primary.sql("CREATE TABLE early ()", "CREATE TABLE late ()", "SELECT pg_current_wal_flush_lsn() - '0/0'")
    primary.stop()
    data.receive_wal(primary)
    delay = {"recovery_conf": {"recovery_min_apply_delay": "1h"}}
    member = setting.member(data, synchronous_mode=mode, postgresql=delay)
    assert member.postgresql.follow(None)
    assert member.dcs.set_config_value(json.dumps(member.config.dynamic_configuration))
    assert member.dcs.write_sync_state("primary", ["voter", "candidate"], 1)
    assert member.ha.touch_member()
    voter = until(lambda: member.dcs.get_cluster().get_member("voter"))
    member.ha.load_cluster_from_dcs()
    global_config.update(member.ha.cluster)
    status = member.ha.fetch_node_status(voter)
    assert status.reachable
    return bool(0 < status.wal_position < end)


CASES = tuple(functools.partial(a_vote_counts_before_the_replay_ends, mode=mode) for mode in ("quorum", "on"))
