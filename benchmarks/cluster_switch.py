"""Write pause of a switch between two clusters, for this checkout and for release 0.3.0.

    .venv/bin/python benchmarks/cluster_switch.py [--switches 4] [--members 1]

Each version gets two sites on localkube, each with its own API server, operator and bucket. Both manifests are edited
at once, and the clusters switch back and forth. A pause lasts from the last row that one site has acknowledged to the
first row of the other; a client tries each site every 50 ms. The exit status is 1 if a row is lost, if both sites have
written at once, or if the median pause exceeds that of the release by more than three seconds.
"""

from __future__ import annotations

import argparse
import statistics
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from tests.support.host.releases import VERSION_0_3
from tests.support.platform.sites import Application, switch, two_sites

ALLOWED = 3.0
USUAL_TIMING = {"ttl": 30, "loop_wait": 10, "retry_timeout": 10}


def pauses(release: str, switches: int, members: int) -> list[float]:
    """Return the seconds without writes in each switch."""
    with two_sites((release, release), numberOfInstances=members, patroni=USUAL_TIMING) as (old, new):
        with Application((old, new)) as application:
            application.wait_for_writes(old)
            for _ in range(switches):
                switch(old, new, application)
                old, new = new, old
        if len(application.moves()) != switches or not {write.row for write in application.writes} <= old.rows():
            sys.exit(f"{release or 'this checkout'} has lost a row, or had two writers")
        return application.moves()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--switches", type=int, default=4)
    parser.add_argument("--members", type=int, default=1)
    options = parser.parse_args()
    medians = []
    for name, release in (("this checkout", ""), ("0.3.0", VERSION_0_3)):
        found = pauses(release, options.switches, options.members)
        medians.append(statistics.median(found))
        print(f"{name}: median {medians[-1]:.1f} s of {', '.join(f'{one:.1f}' for one in found)}", flush=True)
    print(f"difference: {medians[0] - medians[1]:+.1f} s")
    return int(medians[0] - medians[1] > ALLOWED)


if __name__ == "__main__":
    sys.exit(main())
