"""``docs/access.md``: a team gets access, and an application has readers and writers."""

from __future__ import annotations

from collections.abc import Iterator

import psycopg
import pytest

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually, platform

pytestmark = [pytest.mark.cluster, pytest.mark.long]

MEMBER_OF = "SELECT pg_has_role('ann', 'zalandos', 'MEMBER') FROM pg_roles WHERE rolname = 'ann' AND rolcanlogin"


@pytest.fixture
def company() -> Iterator[Platform]:
    with platform({"kubernetes": {"enable_finalizers": True}, "teams_api": {"enable_postgres_team_crd": True}}) as made:
        made.operator.start()
        yield made


def test_a_team_and_an_application_get_in(company: Platform) -> None:
    prepared = {"shop": {"defaultUsers": True, "schemas": {"data": {}}}}
    cluster = Cluster(company.api, "acid-people").create(numberOfInstances=1, preparedDatabases=prepared)
    cluster.wait_settled(members=1)
    team = {
        "apiVersion": "acid.zalan.do/v1",
        "kind": "PostgresTeam",
        "metadata": {"name": "shop"},
        "spec": {"additionalMembers": {"acid": ["ann"]}},
    }
    company.api.call("POST", f"{company.api.root('acid.zalan.do/v1')}/postgresteams", team)
    eventually(lambda: cluster.ask(MEMBER_OF), "ann has a role of the team's")

    with cluster.connect(database="shop", user="shop_owner_user") as owner:
        owner.execute("SET ROLE shop_owner")
        owner.execute("CREATE TABLE data.orders AS SELECT 1 AS number")
    with cluster.connect(database="shop", user="shop_reader_user") as reader:
        assert reader.execute("SELECT number FROM data.orders").fetchone() == (1,)
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            reader.execute("INSERT INTO data.orders VALUES (2)")
