"""Of a cluster and its standby, only one writes. If both do, both say so, and both keep their rows."""

from __future__ import annotations

import signal
from collections.abc import Callable

import pytest

from pgjobs.keys import SOURCE_IS_GONE
from tests.support.host.releases import VERSION_0_4
from tests.support.platform.clusters import SYNCHRONOUS, Cluster, plain
from tests.support.platform.disasters import delete_volumes, excuse_lost_volumes, power_cut
from tests.support.platform.platforms import Platform, eventually, platform, signal_all
from tests.support.platform.sites import NAME, Application, switch, two_sites, wait_for
from tests.support.stores.object_stores import Servers
from tests.system.e2e.commands import command

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("faults")]

IN_RECOVERY = "SELECT pg_is_in_recovery()"
PLACES = "SELECT string_agg(place, ',' ORDER BY place) FROM orders"


def execute(cluster: Cluster, *statements: str) -> None:
    with eventually(cluster.connect, "a client gets in") as session:
        for statement in statements:
            session.execute(statement)


def confirm_loss(cluster: Cluster) -> None:
    """Make the edit of ``pgherd promote``, which would wait for the promotion."""
    cluster.api.merge(cluster.path, {"metadata": {"annotations": {SOURCE_IS_GONE: "now"}}, "spec": {"standby": None}})


@pytest.mark.parametrize(
    ("release", "name", "patroni"), [("", NAME, SYNCHRONOUS), (VERSION_0_4, NAME, {})], ids=["current", "0.4.0"]
)
def test_two_sites_switch_and_switch_back(release: str, name: str, patroni: dict[str, bool]) -> None:
    with two_sites((release, ""), name, patroni=patroni) as (first, second):
        with Application((first, second)) as application:
            application.wait_for_writes(first)
            switch(first, second, application)
            switch(second, first, application)
        assert len(application.moves()) == 2
        written = {write.row for write in application.writes}
        assert written <= first.rows()
        eventually(lambda: written <= second.rows(), "the standby has all rows")
        wait_for(second.cluster, "keeps up with its source", "Replicating")
        wait_for(first.cluster, "all replicas keep up", "Replicating")
        for site in (first, second):
            eventually(lambda site=site: site.cluster.condition("InSync")["status"] == "True", "the record is no drift")


def test_a_source_that_refuses_the_login_is_alive() -> None:
    with two_sites(numberOfInstances=1) as (first, second):
        first.place.operator.stop()
        second.cluster.change(standby={"standby_primary_slot_name": "gone"})
        eventually(lambda: not first.cluster.ask("SELECT count(*) FROM pg_stat_replication"), "the stream is broken")
        with first.cluster.connect() as session:
            session.execute("ALTER ROLE postgres VALID UNTIL '2000-01-01'")
            confirm_loss(second.cluster)
            wait_for(second.cluster, "accepts writes, so the clusters would diverge")  # asked as the replication role
            session.execute("ALTER ROLE standby VALID UNTIL '2000-01-01'")
            wait_for(second.cluster, "login refused")
        assert second.cluster.ask(IN_RECOVERY) is True


def test_a_source_that_writes_to_its_archive_is_alive(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    with Servers(shared.own_address) as servers:
        variables = servers.variables("s3", "source")
        own = [{"name": name, "value": value} for name, value in variables.items()]
        section = {"s3_wal_path": variables.pop("WALG_S3_PREFIX")}
        env = [{"name": f"STANDBY_{name}", "value": value} for name, value in variables.items()]
        source = new_cluster().create(numberOfInstances=1, env=own)
        standby = new_cluster().create(numberOfInstances=1, standby=section, env=env)
        wait_for(standby, "keeps up with the archive", "Replicating")
        confirm_loss(standby)
        wait_for(standby, "its archive has not been silent")
        assert "is the standby leader" in standby.condition("Ready")["message"]
        shared.api.call("DELETE", source.path)
        wait_for(standby, "accepts writes", "Ready")


def test_a_source_of_the_same_operator_returns_read_only(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    source, standby = new_cluster(), new_cluster()
    shared.api.call("POST", source.resources, plain(source.name))
    source.wait_settled(members=2)
    execute(source, "CREATE TABLE orders AS SELECT 'both' AS place")
    section = {"standby_host": source.name}
    shared.api.call("POST", standby.resources, plain(standby.name, numberOfInstances=1, standby=section))
    standby.wait_settled(members=1)
    timeline = source.timeline()
    with power_cut(shared, source):
        command(shared, "promote", standby.name)
        execute(standby, "INSERT INTO orders VALUES ('standby')")
        eventually(
            lambda: "standby_cluster" in str(source.children("endpoints") | source.children("configmaps")), "told"
        )
    wait_for(source, f"is read-only: {standby.name} was promoted in the place of this cluster", "Ready")
    assert eventually(lambda: (source.ask(IN_RECOVERY), source.ask(PLACES)), "it answers") == (True, "both")
    assert source.ask("SELECT timeline_id FROM pg_control_checkpoint()") == timeline, "it has never been promoted"

    command(shared, "demote", source.name, "--follow", standby.name, "--force")
    eventually(lambda: source.ask(PLACES) == "both,standby", "the source follows")
    wait_for(source, "is the standby leader", "Ready")


def test_a_source_of_another_operator_stops_its_writes_until_the_user_forks() -> None:
    with two_sites(numberOfInstances=1) as ((here, source), (there, standby)):
        execute(source, "CREATE TABLE orders AS SELECT 'both' AS place")
        eventually(lambda: standby.ask("SELECT to_regclass('orders') IS NOT NULL"), "the standby has the table")
        with power_cut(here, source):
            command(there, "promote", standby.name)
            execute(standby, "INSERT INTO orders VALUES ('standby')")
            there.operator.stop()
        eventually(lambda: source.ask(IN_RECOVERY) is False, "the source returns, and nobody has told it")
        execute(source, "INSERT INTO orders VALUES ('source')")
        there.operator.start()
        wait_for(source, f"pgherd promote {source.name} -n {here.api.namespace} --force", "Ready")
        assert eventually(lambda: (source.ask(IN_RECOVERY), source.ask(PLACES)), "it answers") == (True, "both,source")
        assert (standby.ask(IN_RECOVERY), standby.ask(PLACES)) == (False, "both,standby")

        command(here, "promote", source.name, "--force")
        wait_for(standby, "kubectl annotate", "Replicating")
        wait_for(source, f"this cluster and {standby.name} both accept writes", "Replicating")
        execute(source, "INSERT INTO orders VALUES ('fork')")
        standby.annotate(*standby.condition("Replicating")["message"].split()[-1].split("="))
        eventually(
            lambda: not source.condition("Replicating") and not standby.condition("Replicating"), "both are told"
        )
        assert (source.ask(IN_RECOVERY), source.ask(PLACES)) == (False, "both,fork,source")


def test_a_standby_keeps_the_rows_that_its_source_has_lost() -> None:
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as place:
        place.operator.start()
        source = Cluster(place.api, "acid-near").create(numberOfInstances=1)
        source.wait_settled(members=1)
        standby = Cluster(place.api, "acid-far").create(numberOfInstances=1, standby={"standby_host": source.name})
        standby.wait_settled(members=1)
        wait_for(source, "can be restored", "BackedUp")
        archivers = [pid for pid, line in place.pids(source.primary()).items() if "pgarchive" in line]
        assert archivers
        signal_all(archivers, signal.SIGSTOP)
        execute(source, "CREATE TABLE late AS SELECT 1")
        has_table = "SELECT to_regclass('late') IS NOT NULL"
        eventually(lambda: standby.ask(has_table), "the standby has the row")
        with power_cut(place, source):
            delete_volumes(source)
        wait_for(source, "was promoted at the end of the archive", "Recovered")
        assert eventually(lambda: [source.ask(has_table)], "the source serves") == [False]

        wait_for(standby, f"pgherd demote {standby.name} --follow SOURCE --force", "Replicating")
        assert standby.ask(has_table)
        command(place, "demote", standby.name, "--follow", source.name, "--force")
        eventually(lambda: standby.ask(has_table) is False, "the standby has given up the row")
        excuse_lost_volumes()
