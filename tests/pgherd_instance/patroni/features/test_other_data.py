"""A primary acknowledges no commit once it has seen that its cluster uses other data."""

import psycopg
import pytest

from pgherd_instance.postgres import sessions
from tests.pgherd_instance.pods import Pods, wait

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def test_a_rollback_waits_for_no_transaction(pods: Pods) -> None:
    pod = pods.make("abandoned-0", 18, KUBERNETES_USE_CONFIGMAPS="true")
    pod.start()
    wait("it leads", lambda: "initialized a new cluster" in pod.log(), pod)
    pod.sql("CREATE ROLE clerk LOGIN PASSWORD 'clerk'")
    with sessions.connect(f"host={pod.address} user=clerk password=clerk", "postgres") as client:
        client.execute("BEGIN; SELECT txid_current()")
        other_data = {"metadata": {"annotations": {"initialize": "7" * 19}}}
        pods.api.call("PATCH", "configmaps/abandoned-config", other_data)
        wait("it has given up its data", lambda: "waiting for its leader" in pod.log(), pod)
        with pytest.raises(psycopg.OperationalError):
            client.execute("COMMIT")
