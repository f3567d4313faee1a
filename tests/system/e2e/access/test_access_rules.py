"""Access rules are tried by the version that will load them, and reach the server with a reload."""

from __future__ import annotations

from collections.abc import Callable

import psycopg
import pytest

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually
from tests.support.servers.postgresql_server import binaries
from tests.system.e2e.commands import done, pgherd

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def rules(line: str) -> dict[str, list[str]]:
    return {"pg_hba": ["local all all trust", line, "hostssl all +zalandos all pam", "hostssl all all all md5"]}


def is_rejected(cluster: Cluster) -> bool:
    try:
        cluster.connect(user="foo_user").close()
    except psycopg.OperationalError as error:
        return "pg_hba.conf rejects connection" in str(error)
    return False


@pytest.mark.timeout(900)
def test_no_rule_stops_the_only_member(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    binaries(18)
    only_until_13 = rules("hostssl all scanner all md5 clientcert=1")
    cluster = new_cluster().create(numberOfInstances=1, postgresql={"version": "13"}, patroni=only_until_13)
    cluster.wait_settled(members=1)
    with cluster.connect() as session:
        refused = pgherd(shared, "upgrade", cluster.name, "--to", "18", "--check")
        assert 'PostgreSQL 18 cannot load spec.patroni.pg_hba[1]: invalid value for clientcert: "1"' in refused.stderr

        cluster.change(patroni=rules("hostssl all all all md5 colour=blue"))
        named = "spec.patroni.pg_hba[1]: is refused by PostgreSQL: unrecognized authentication option"
        eventually(lambda: named in cluster.condition("ConfigurationValid")["message"], "the status names the line")

        cluster.change(patroni=rules("hostssl all foo_user all reject"))
        eventually(lambda: is_rejected(cluster), "the new rule applies")
        cluster.wait_settled(members=1)
        assert session.execute("SELECT 1").fetchone() == (1,)

    done(shared, "upgrade", cluster.name, "--to", "18", "--yes")
    cluster.wait_settled(members=1)
    assert cluster.ask("SHOW server_version").startswith("18")
    assert is_rejected(cluster)
