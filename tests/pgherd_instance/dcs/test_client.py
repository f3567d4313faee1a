"""The client of programs that run before Patroni."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from tests.pgherd_instance.api_server import ApiServer
from tests.support.host.polling import eventually

PROGRAM = """
import sys
from pgherd_instance.dcs.client import Dcs
from pgherd_instance.system import signals

signals.hold()
kubernetes = {"labels": {"application": "spilo"}, "scope_label": "version", "context": sys.argv[2]}
dcs = Dcs({"name": "one", "scope": sys.argv[1], "kubernetes": kubernetes})
dcs.pause(paused=False) if sys.argv[1] == "resume" else dcs.identify("1", "2")
"""


@pytest.mark.parametrize("scope", ["resume", pytest.param("identify", marks=pytest.mark.long)])
def test_a_stop_signal_ends_a_write_that_is_always_refused(api: ApiServer, scope: str) -> None:
    """Patroni's client reports the refusal by its result, and raises nothing."""
    metadata = {
        "name": f"{scope}-config",
        "labels": {"application": "spilo", "version": scope},
        "annotations": {"initialize": "1", "config": '{"pause": true}'},
    }
    api.call("POST", "configmaps", {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})
    refusal = api.faults.add("status", code=403, verb="patch", name=metadata["name"], times=10**9)
    command = [sys.executable, "-c", PROGRAM, scope, api.context]
    environment = {"KUBECONFIG": str(api.kubeconfig), "PATH": os.environ["PATH"]}
    with subprocess.Popen(command, env=environment, stderr=subprocess.DEVNULL) as program:
        try:
            eventually(lambda: refusal.hits > 1, "the write is repeated")
            program.terminate()
            eventually(lambda: program.poll() is not None or refusal.hits > 50, "it ends or keeps writing")
            assert program.poll() == 0
        finally:
            program.kill()
