"""The reports of jobs, on the volume and in the pod's annotation."""

from __future__ import annotations

import json
import os
import subprocess
import sys

from pgjobs import UPGRADE, annotation_of

# Patroni reads KUBECONFIG when it is imported.
PROGRAM = """
import pathlib, sys
from pgherd_instance.dcs import client, reports
from pgherd_instance.system.volume import VolumeLayout
from pgjobs import UPGRADE, Phase

dcs = client.Dcs({"name": "slow-0", "scope": "slow", "kubernetes": {"context": sys.argv[1]}})
layout = VolumeLayout(pathlib.Path("data"))
reports.report_switch(layout, dcs, "a/1", Phase.STOP, "the server stops")
reports.report_progress(layout, dcs, "41 % of the tables")
reports.publish_again(layout, dcs, UPGRADE)
"""


def test_a_request_during_a_switch_repeats_its_latest_progress(api, tmp_path):
    spec = {"automountServiceAccountToken": False, "containers": [{"name": "postgres", "image": "none"}]}
    api.call("POST", "pods", {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "slow-0"}, "spec": spec})
    environment = {"KUBECONFIG": str(api.kubeconfig), "PATH": os.environ["PATH"]}
    subprocess.run([sys.executable, "-c", PROGRAM, api.context], env=environment, cwd=tmp_path, check=True)
    published = json.loads(api.call("GET", "pods/slow-0")["metadata"]["annotations"][annotation_of(UPGRADE)])
    assert (published["phase"], published["message"]) == ("stop", "41 % of the tables")
