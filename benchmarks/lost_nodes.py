"""Write pauses of the recommended cluster on real Kubernetes. It needs `make kubernetes images`.

    python3 hack/kubernetes enter .venv/bin/python benchmarks/lost_nodes.py [--times 3] [--events pod primary replica]

Each of two nodes has a member, a pooler and an operator. Clients on the surviving node use the Secret's recommended
keys for libpq. Each session commits or reconnects every 0.1 s. Its pause is its longest time between two commits,
until all sessions write again.
The operator on the surviving node leads, except with --with-operator.
"""

from __future__ import annotations

import argparse
import base64
import contextlib
import os
import sys
import time
from collections.abc import Iterator
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from pgherd.client.manifests.recommended import TTL
from tests.support.clients.driver_clients import PROGRAMS, writing
from tests.support.platform.kubernetes_platform import hack
from tests.support.platform.platforms import eventually
from tests.system.e2e.faults.recommended import recommended
from tests.system.e2e.faults.two_nodes import NAME, Site, two_nodes

EVENTS = {
    "pod": "all processes of the primary's pod are killed",
    "primary": "the primary's node is cut off",
    "replica": "the replica's node is cut off",
}
SESSIONS = {"direct": ("", 2), "pooled": ("-pooler", 8)}
"""Suffix of the Service, and number of sessions."""
IN_FLIGHT = 1.0
"""Seconds after a fault in which a client may still report an earlier commit."""


def programs(site: Site) -> dict[str, tuple[list[str], int]]:
    """Return the clients. They get the Service's address, because they lack the DNS of pods, but verify its name."""

    def value(secret: str, key: str) -> str:
        return base64.b64decode(site.place.api.get(f"{site.place.core}/secrets/{secret}")["data"][key]).decode()

    (site.place.home / "ca.crt").write_text(value(f"{NAME}-certificate", "ca.crt"))
    found = {}
    for way, (suffix, sessions) in SESSIONS.items():
        uri = value(f"zalando.{NAME}.credentials.postgresql.acid.zalan.do", f"{suffix}-recommended-uri".lstrip("-"))
        uri = uri.replace("/etc/pgherd", str(site.place.home))
        variables = ["env", "WRITER_PAUSE=0.1", f"PGHOSTADDR={site.cluster.service_address(suffix)}"]
        found[way] = ([*variables, sys.executable, str(PROGRAMS / "writer.py"), uri, str(sessions), "0"], sessions)
    return found


@contextlib.contextmanager
def fault(site: Site, event: str, victim: str) -> Iterator[None]:
    if event == "pod":
        site.place.kill_pod(victim)
        yield
        return
    node = site.place.node_of(victim)
    hack("node", node, "cut")
    try:
        yield
    finally:
        hack("node", node, "on")


def measure(site: Site, event: str, *, with_operator: bool) -> int:
    """Print the result of one event. Return the number of lost commits."""
    cluster = site.cluster
    cluster.wait_healthy()
    primary, (replica,) = cluster.primary(), cluster.replicas()
    victim, survivor = (replica, primary) if event == "replica" else (primary, replica)
    site.lead_from(site.place.node_of(victim if with_operator else survivor))
    with writing(programs(site), site.process_on(site.place.node_of(survivor))) as clients:
        began = time.monotonic()
        with fault(site, event, victim):
            clients.wait_for_rows(time.monotonic() + IN_FLIGHT)
            load = os.getloadavg()[0]
            measured = {way: client.pauses(began) for way, client in clients.each.items()}
        eventually(site.is_whole, "the cluster is whole again")
    cluster.wait_healthy()
    acknowledged = clients.acknowledged()
    lost = acknowledged - set(cluster.ask("SELECT array_agg(id::text) FROM driven", database="foo"))
    print(f"{EVENTS[event]}: {len(lost)} of {len(acknowledged)} commits lost; load {load:.1f}")
    for way, seconds in measured.items():
        print(f"  {way}: {', '.join(f'{one:.1f}' for one in seconds)} s", flush=True)
    return len(lost)


def main() -> None:
    """Exit with an error if a commit was lost."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--times", type=int, default=3)
    parser.add_argument("--events", nargs="+", choices=EVENTS, default=list(EVENTS))
    parser.add_argument("--with-operator", action="store_true")
    parser.add_argument("--ttl", type=int, default=TTL)
    options = parser.parse_args()
    with two_nodes(**recommended(connectionPooler={"mode": "transaction"}, patroni={"ttl": options.ttl})) as site:
        events = options.events * options.times
        lost = sum(measure(site, event, with_operator=options.with_operator) for event in events)
    sys.exit(lost > 0)


if __name__ == "__main__":
    main()
