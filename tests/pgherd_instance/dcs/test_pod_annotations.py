"""The last value of each annotation reaches the pod, although the API server has missed the request."""

from __future__ import annotations

import json

import pytest

from pgjobs import UPGRADE, annotation_of
from pgjobs.keys import MISSING_STATISTICS
from tests.pgherd_instance.pods import wait

pytestmark = pytest.mark.cluster

PROGRAM = """
import sys
from pgherd_instance.dcs import client, reports
from pgherd_instance.jobs.bootstrap import fault_reports
from pgherd_instance.postgres import connection
from pgherd_instance.system.volume import VolumeLayout
from pgjobs import Phase
from pgjobs.keys import MISSING_STATISTICS
from pathlib import Path

data, phase, *databases = sys.argv[1:]
reports.report_switch(VolumeLayout(Path(data)), client.Dcs(connection.patroni()), "a/1", Phase(phase), "")
fault_reports.publish(MISSING_STATISTICS, {name: ["failed"] for name in databases})
"""


def test_the_supervisor_repeats_only_the_last_value(api, pods):
    pod = pods.make("missed-0", 18)
    pod.start()
    wait("it leads", pod.is_primary, pod)

    def report(*arguments, arrives):
        offline = () if arrives else (f"KUBECONFIG={pod.root}/missing",)
        pod.run(*offline, pod.sandbox.python, "-c", PROGRAM, str(pod.data), *arguments)

    def published():
        annotations = api.call("GET", "pods/missed-0")["metadata"]["annotations"]
        return json.loads(annotations[annotation_of(UPGRADE)])["phase"], MISSING_STATISTICS in annotations

    report("stop", "shop", arrives=True)
    assert published() == ("stop", True)
    report("done", arrives=False)
    wait("both changes arrive", lambda: published() == ("done", False), pod)

    report("stop", "shop", arrives=False)
    report("failed", arrives=True)
    pod.run(pod.sandbox.python, "-m", "pgherd_instance", "publish-findings")
    assert published() == ("failed", False)
    pod.end()
