"""``docs/zalando/migrate.md`` under writes, on Kubernetes, with restores, the way back and an upgrade."""

from __future__ import annotations

import contextlib
import re
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path

import psycopg
import pytest

from pgjobs import older_servers
from pgjobs.keys import CHECK_OVERRIDE
from pgjobs.server_versions import COLUMN_VERSIONS, ServerVersion
from tests.support.kube.kubectl import Kubectl, kubectl_path
from tests.support.permissions.namespace_user import Person
from tests.support.platform.clusters import QUICK, Cluster, Writer
from tests.support.platform.kubernetes_platform import image
from tests.support.platform.platforms import CONFIGURATION, Platform, eventually
from tests.support.platform.zalando_fleet import NAME, spilo_image, zalandos_cluster
from tests.support.servers.spilo import CODES, MISSED_CODES, REPEATED_CODES

__all__ = ["kubectl_path"]
pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("nodes", "processes")]

ROLLOUT_SECONDS = 400
HAS_OLD_ORDER = "SELECT '11' < '1-1'"


@dataclass(frozen=True)
class PointInTime:
    """A restore to ``time`` has all rows that were ``committed``, and none from ``first_later`` on."""

    time: str
    committed: set[int]
    first_later: int


@dataclass
class Move:
    place: Platform
    cluster: Cluster
    writer: Writer
    kubectl: Kubectl

    def pgherd(self, *words: str) -> str:
        return Person(self.place.kubeconfig, self.place.api.namespace).run(*words).text

    def adopt(self) -> None:
        pods, configuration = self.cluster.uids(), f"{self.place.api.namespace}/{CONFIGURATION}"
        assert "clients notice nothing" in self.pgherd("plan", NAME, "--configuration", configuration, "--why")
        self.place.operator.start()
        self.cluster.wait_settled()
        assert (self.cluster.uids(), self.writer.errors) == (pods, [])

    def change_image(self, *, old_locales: bool) -> None:
        self.pgherd("set", NAME, f"dockerImage={image('postgres')}", "--yes")
        if old_locales:
            refusal = r"sorts text differently.*=(skip-\w+)"
            found = eventually(
                lambda: re.search(refusal, self.cluster.condition("Progressing")["message"]), "a refusal"
            )
            self.cluster.annotate(CHECK_OVERRIDE, found[1])
        wait_for_image(self.cluster, image("postgres"))
        if old_locales:
            self.kubectl("exec", self.cluster.primary(), "--", "/scripts/repair_indexes.sh", "--all")

    def prepare_upgrade(self) -> tuple[str, ...]:
        """Remove Spilo's variable, and return the options of an upgrade that this image's minor versions allow."""
        printed = self.kubectl("exec", self.cluster.primary(), "--", "/usr/lib/postgresql/18/bin/postgres", "--version")
        source, target = map(ServerVersion.parse, (self.cluster.ask("SHOW server_version"), printed.split()[2]))
        is_earlier = source.has(COLUMN_VERSIONS) and not target.has(COLUMN_VERSIONS)
        variables = [{"name": older_servers.OVERRIDE, "value": str(target)}] if is_earlier else None
        self.cluster.change(env=variables, postgresql={"parameters": {"wal_level": "logical"}}, patroni=QUICK)
        wait_for_image(self.cluster, image("postgres"))
        return ("--strategy", "logical") if is_earlier else ()

    def point_in_time(self) -> PointInTime:
        self.writer.progress()
        committed = set(self.writer.acknowledged)
        time = self.cluster.ask("SELECT date_trunc('second', now())") + timedelta(seconds=1)
        self.cluster.ask(f"SELECT pg_sleep_until('{time}')")
        self.writer.progress()
        return PointInTime(time.isoformat(), committed, max(set(self.writer.acknowledged)))

    @contextlib.contextmanager
    def restored(self, name: str, point: PointInTime) -> Iterator[Cluster]:
        self.pgherd("restore", NAME, "--as", name, "--at", point.time, "--yes")
        copy = Cluster(self.place.api, name)
        copy.change(numberOfInstances=1)
        copy.wait_settled(members=1)
        rows = set(copy.ask("SELECT array_agg(number) FROM written"))
        assert (point.committed - rows, max(rows) < point.first_later) == (set(), True)
        yield copy
        self.place.api.call("DELETE", copy.path)

    def check(self, cluster: Cluster) -> None:
        """Fail for a duplicate, a missed key or a damaged index."""
        assert cluster.ask("SELECT count(*) FROM codes", database="shop") == 10404
        assert cluster.ask(MISSED_CODES, database="shop") == 0
        amcheck = f"/usr/lib/postgresql/{cluster.resource['spec']['postgresql']['version']}/bin/pg_amcheck"
        options = ("--host=/run/postgresql", "--username=postgres", "--install-missing", "--heapallindexed")
        self.kubectl("exec", cluster.primary(), "--", amcheck, "--all", "--checkunique", *options)


def wait_for_image(cluster: Cluster, name: str) -> None:
    def is_rolled_out() -> bool:
        return {pod["spec"]["containers"][0]["image"] for pod in cluster.pods().values()} == {
            name
        } and cluster.settled()

    eventually(is_rolled_out, f"{cluster.name} runs {name}", ROLLOUT_SECONDS)
    cluster.wait_settled()


@contextlib.contextmanager
def repeating_keys(cluster: Cluster) -> Iterator[None]:
    """Insert keys that exist, twice a second."""
    stop = threading.Event()

    def repeat() -> None:
        while not stop.wait(0.1):
            with contextlib.suppress(psycopg.Error), cluster.connect(database="shop") as session:
                while session.execute(REPEATED_CODES) and not stop.wait(0.5):
                    pass

    client = threading.Thread(target=repeat, daemon=True)
    client.start()
    try:
        yield
        assert client.is_alive()
    finally:
        stop.set()


@pytest.mark.timeout(1200)
@pytest.mark.parametrize("old_locales", [True, False], ids=["old-locales", "new-locales"])
def test_no_row_is_lost_and_no_key_repeated(kubectl_path: Path, tmp_path: Path, *, old_locales: bool) -> None:
    with zalandos_cluster(USE_OLD_LOCALES=str(old_locales).lower()) as (place, cluster):
        assert cluster.ask(HAS_OLD_ORDER, database="shop") is old_locales
        with cluster.connect(database="shop") as session:
            session.execute(CODES)
        with Writer(cluster) as writer, repeating_keys(cluster):
            move = Move(place, cluster, writer, Kubectl(kubectl_path, place.kubeconfig, tmp_path, place.api.namespace))
            move.adopt()
            move.pgherd("backup", NAME, "--yes")
            before = move.point_in_time()
            move.change_image(old_locales=old_locales)
            move.check(cluster)
            strategy = move.prepare_upgrade()
            move.pgherd("backup", NAME, "--yes")
            after = move.point_in_time()
            move.pgherd("advise", NAME)
            with move.restored("acid-before", before) as copy:
                move.check(copy)
            with move.restored("acid-after", after) as copy:
                move.check(copy)
                move.pgherd("set", copy.name, "dockerImage-", "--yes")
                wait_for_image(copy, spilo_image())
                move.check(copy)
            move.pgherd("upgrade", NAME, "--to", "18", "--yes", *strategy)
            cluster.wait_settled()
            writer.progress()
        assert cluster.ask("SHOW server_version").startswith("18.")
        move.check(cluster)
        assert not writer.lost()
        print(f"{len(writer.acknowledged)} acknowledged rows; {cluster.condition('ConfigurationValid')}")  # noqa: T201
