"""A localkube on which a small database behaves like a large one: little memory, a slow disk and a distant store."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.support.host import control_groups
from tests.support.host.scratch import on_disk
from tests.support.platform.clusters import Cluster
from tests.support.platform.localkube_platform import LocalkubePlatform
from tests.support.platform.platforms import eventually, platform
from tests.support.stores.object_stores import BUCKET, S3_KEYS, Servers
from tests.support.stores.slow_store import DelayingProxy

MEMORY = 256 << 20
"""Bytes for each pod, including its page cache."""
LATENCY = 0.03
TABLE = "CREATE TABLE orders (key text PRIMARY KEY, amount int, note text) WITH (fillfactor = {})"
ROWS = """
INSERT INTO orders SELECT md5(n::text), 0, rpad(encode(sha512(int4send(n)), 'hex'), 700)
FROM generate_series(%s::int, %s::int) AS n
"""
ROWS_AT_ONCE = 20_000
WAITING_WAL = "SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name ~ 'ready'"


@dataclass
class SlowSite:
    """All pods share the cgroups ``memory`` and ``disk``. They have no limits before :meth:`slow_down`."""

    place: LocalkubePlatform
    servers: Servers
    line: DelayingProxy
    memory: Path
    disk: Path

    def spec(self, **backup: Any) -> dict[str, Any]:
        """Return the fields of a cluster with this site's store and memory."""
        store = {"destination": f"s3://{BUCKET}", "secretName": "store", "endpoint": self.line.address}
        amounts = {"memory": f"{MEMORY >> 20}Mi"}
        return {
            "backup": {**store, "recover": True, **backup},
            "volume": {"size": "20Gi"},
            "resources": {"requests": amounts, "limits": amounts},
            "env": [{"name": "WALG_S3_CA_CERT_FILE", "value": "/store/ca.crt"}],
            "additionalVolumes": [
                {"name": "store", "mountPath": "/store", "volumeSource": {"secret": {"secretName": "store"}}}
            ],
        }

    def archive_of(self, cluster: Cluster) -> Mapping[str, str]:
        """Return the variables that reach the cluster's archive without a delay."""
        resource = cluster.resource
        uid, major = resource["metadata"]["uid"], resource["spec"]["postgresql"]["version"]
        return self.servers.variables("s3-tls", f"spilo/{cluster.name}/{uid}/wal/{major}")

    def slow_down(self, *, pods: int, disk_rate: int, store_rate: int = 0) -> None:
        """Empty the page cache, and apply the limits. The rates are bytes a second; that of the disk limits reads."""
        control_groups.drop_from_cache(self.place.home / "claims")
        (self.memory / "memory.limit_in_bytes").write_text(str(pods * MEMORY))
        device = control_groups.disk_of(self.place.home)
        (self.disk / "blkio.throttle.read_bps_device").write_text(f"{device} {disk_rate}")
        self.line.seconds.value, self.line.rate.value = LATENCY, store_rate

    def bytes_read(self) -> int:
        """Return what all pods have read from the disk."""
        counters = (self.disk / "blkio.throttle.io_service_bytes").read_text()
        return sum(map(int, re.findall(r"Read (\d+)", counters)))


@contextlib.contextmanager
def slow_site(configuration: Mapping[str, Any] | None = None) -> Iterator[SlowSite]:
    with contextlib.ExitStack() as stack:
        groups = [stack.enter_context(control_groups.cgroup(name)) for name in ("memory", "blkio")]
        servers = stack.enter_context(Servers())
        line = stack.enter_context(contextlib.closing(DelayingProxy(servers.variables("s3-tls", "")["AWS_ENDPOINT"])))
        with on_disk():
            place = stack.enter_context(platform(configuration))
        for group in groups:
            control_groups.move([place.localkube.running.pid], group)
        secret = {"metadata": {"name": "store"}, "stringData": {**S3_KEYS, "ca.crt": servers.authority.read_text()}}
        place.api.call("POST", f"{place.core}/secrets", secret)
        place.operator.start()
        yield SlowSite(place, servers, line, *groups)


def grow(cluster: Cluster, size: int, fillfactor: int = 100) -> int:
    """Add rows with random text keys until the table ``orders`` has this many bytes, and return their number.

    A low ``fillfactor`` takes less time and WAL.
    """
    with cluster.connect() as session:
        session.execute(TABLE.format(fillfactor))
        rows = 0
        while session.execute("SELECT pg_total_relation_size('orders') < %s", [size]).fetchone()[0]:
            session.execute(ROWS, [rows + 1, rows + ROWS_AT_ONCE])
            rows += ROWS_AT_ONCE
    return rows


def wait_archived(cluster: Cluster) -> None:
    cluster.ask("SELECT pg_switch_wal()")
    eventually(lambda: not cluster.ask(WAITING_WAL), "all WAL is archived")
