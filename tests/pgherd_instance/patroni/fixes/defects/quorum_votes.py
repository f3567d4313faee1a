"""Quorum mode: a restarted replica can vote for a candidate that lacks its commits

## What happens

A replica votes for a candidate by reporting a WAL position that is not ahead (`Ha._is_healthiest_node`). After a
restart, PostgreSQL no longer knows how much it had received, and Patroni reports how much it has replayed so far. The
only replica that acknowledged a commit can therefore vote for a candidate without it, and the commit would be lost. The
script delays the replay, and shows that `Ha.fetch_node_status` returns a position before the end of the local WAL.

## What should happen

A replica votes only with a position that covers all WAL on its volume.

## A possible fix

Report in the member's status that it still replays local WAL, and do not count its vote meanwhile. That replay has
ended once `pg_last_wal_receive_lsn()` is not null, or the startup process waits in `RecoveryRetrieveRetryInterval`.
"""

from __future__ import annotations

import functools
import json

from harness import Setting, main, until
from patroni import global_config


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
NEEDS = ("--etcd", "--programs")

if __name__ == "__main__":
    main(__doc__, CASES, NEEDS)
