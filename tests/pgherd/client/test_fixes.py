"""A fix that cannot help on this cluster is not printed."""

from __future__ import annotations

import pytest

from pgdiagnosis.causes import Cause, Fix, set_field
from pgherd.client.views.fixes import Circumstances, applicable

POOL = set_field("connectionPooler.maxDBConnections=80", "needs no restart")
SHARE = set_field("connectionPooler.mode=transaction", "")
SWITCHOVER, TERMINATE = Fix("pgherd switchover NAME"), Fix("pgherd terminate NAME 7")
MEMORY, RESET = Fix("ALTER ROLE shop SET work_mem = '64MB'"), Fix('ALTER ROLE "shop" RESET work_mem')
DECLARING = {"userOptions": {"shop": {"settings": {"work_mem": "64kB"}}}}


@pytest.mark.parametrize(
    ("fix", "cluster", "printed"),
    [
        (TERMINATE, Circumstances({}, 2, [7]), [TERMINATE.code]),
        (TERMINATE, Circumstances({}, 2, [8]), []),
        (SWITCHOVER, Circumstances({}, 2, []), [SWITCHOVER.code]),
        (SWITCHOVER, Circumstances({}, 1, []), []),
        (POOL, Circumstances({"connectionPooler": {"maxDBConnections": 60}}, 1, []), [POOL.code]),
        (POOL, Circumstances({"connectionPooler": {"maxDBConnections": 90}}, 1, []), []),
        (POOL, Circumstances({"connectionPooler": {"parameters": {"default_pool_size": "5"}}}, 1, []), [""]),
        (MEMORY, Circumstances({"userOptions": {"shop": {"settings": {"jit": "off"}}}}, 1, []), [MEMORY.code]),
        (MEMORY, Circumstances(DECLARING, 1, []), ["pgherd set NAME userOptions.shop.settings.work_mem=64MB"]),
        (RESET, Circumstances(DECLARING, 1, []), ["pgherd set NAME userOptions.shop.settings.work_mem-"]),
        (SHARE, Circumstances({"enableConnectionPooler": True}, 1, []), [SHARE.code]),
        (SHARE, Circumstances({"connectionPooler": {"mode": "transaction"}}, 1, []), []),
        (set_field("enableConnectionPooler=true", ""), Circumstances({"connectionPooler": {}}, 1, []), [""]),
    ],
)
def test_a_fix_is_kept_dropped_or_turned_into_advice(fix, cluster, printed):
    cause = applicable(Cause("Kind", "title", "sentence", 3, fixes=(fix,)), cluster)
    assert [one.code for one in cause.fixes] == printed


def test_clients_of_a_full_server_may_already_use_the_pooler():
    full = Cause("NoConnections", "title", "sentence", 1, fixes=(set_field("enableConnectionPooler=true", ""),))
    (fix,) = applicable(full, Circumstances({"enableConnectionPooler": True}, 1, [])).fixes
    assert "if clients already do, lower connectionPooler.maxDBConnections" in fix.note
