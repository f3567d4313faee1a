"""A cluster and its standby, each with its own API server, operator and bucket."""

from __future__ import annotations

import contextlib
import itertools
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import psycopg

from tests.support.host import polling
from tests.support.kube.api_client import eventually
from tests.support.platform.clusters import IMPATIENT, Cluster
from tests.support.platform.localkube_platform import LocalkubePlatform, platform

NAME = "acid-shop"
BUCKET = {"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}


def wait_for(cluster: Cluster, words: str, kind: str = "Progressing") -> None:
    polling.eventually(
        lambda: words in cluster.condition(kind).get("message", ""),
        f"{kind} of {cluster.name} says: {words}",
        details=lambda: str(cluster.condition(kind)),
    )


class Site(NamedTuple):
    place: LocalkubePlatform
    cluster: Cluster

    def follow(self, other: Site) -> None:
        self.cluster.change(standby={"standby_host": other.cluster.service_address()})

    def rows(self) -> set[int]:
        return set(self.cluster.ask("SELECT array_agg(number) FROM written") or ())


@contextlib.contextmanager
def two_sites(releases: tuple[str, str] = ("", ""), name: str = "acid-far", **spec: Any) -> Iterator[tuple[Site, Site]]:
    """Yield the primary's site, and that of the standby with this name. An empty release means this checkout."""
    with platform(BUCKET, release=releases[0]) as here, platform(BUCKET, release=releases[1]) as there:
        here.operator.start()
        there.operator.start()
        first, second = Site(here, Cluster(here.api, NAME)), Site(there, Cluster(there.api, name))
        members = spec.get("numberOfInstances", 2)
        first.cluster.create(**spec).wait_settled(members)
        with first.cluster.connect() as session:
            session.execute("CREATE TABLE written (number bigint PRIMARY KEY)")
        for original, secret in first.cluster.children("secrets").items():
            metadata = {"name": original.replace(NAME, name)}
            copy = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": secret["data"]}
            there.api.call("POST", f"{there.core}/secrets", copy)
        second.cluster.create(standby={"standby_host": first.cluster.service_address()}, **spec).wait_settled(members)
        wait_for(second.cluster, "keeps up with its source", "Replicating")
        yield first, second


class Write(NamedTuple):
    row: int
    site: Site
    acknowledged: float


@dataclass
class Application:
    """Writes to every site that lets it, so that a second writer cannot go unnoticed."""

    sites: tuple[Site, ...]
    writes: list[Write] = field(default_factory=list)

    def __enter__(self) -> Application:
        self._stop, self._rows = threading.Event(), itertools.count(1)
        self._threads = [threading.Thread(target=self._write, args=(site,), daemon=True) for site in self.sites]
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        for thread in self._threads:
            thread.join()

    def wait_for_writes(self, site: Site) -> None:
        known = len(self.writes)
        eventually(lambda: sum(one.site is site for one in self.writes[known:]) >= 10, "the site accepts writes")

    def moves(self) -> list[float]:
        """Return the write pause of each move to the other site, in seconds. Two writers cause many moves."""
        pairs = itertools.pairwise(self.writes)
        return [after.acknowledged - last.acknowledged for last, after in pairs if after.site is not last.site]

    def _write(self, site: Site) -> None:
        login = {"host": site.cluster.service_address(), "user": "postgres", "dbname": "postgres"}
        password = site.cluster.password("postgres")
        while not self._stop.wait(0.2):
            with (
                contextlib.suppress(psycopg.Error),
                psycopg.connect(**login, password=password, connect_timeout=5, autocommit=True, **IMPATIENT) as session,
            ):
                while not self._stop.wait(0.05):
                    # A new connection for each attempt would slow down the switch.
                    with contextlib.suppress(psycopg.errors.ReadOnlySqlTransaction):
                        session.execute("INSERT INTO written VALUES (%s)", (row := next(self._rows),))
                        self.writes.append(Write(row, site, time.monotonic()))


def switch(old: Site, new: Site, application: Application) -> None:
    """Make both edits at once, as one commit in Git does, and wait until the new standby streams."""
    new.cluster.change(standby=None)
    old.follow(new)
    application.wait_for_writes(new)
    last = application.writes[-1].row
    eventually(lambda: last in old.rows(), "the previous primary follows")
    for site in (old, new):
        site.cluster.wait_settled()
