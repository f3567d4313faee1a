"""The commands that ask a pod work through the job protocol, and name the fix for a pod that lacks it."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.support.host.polling import eventually
from tests.support.kube.kubectl import Kubectl, kubectl_path
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import offered, platform
from tests.system.e2e.commands import done, pgherd

__all__ = ["kubectl_path"]
pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("processes")]


def test_a_pod_answers_with_and_without_the_protocol(kubectl_path: Path, tmp_path: Path) -> None:
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as place:
        place.operator.start()
        cluster = Cluster(place.api, "acid-asked").create(numberOfInstances=1)
        cluster.wait_settled(members=1)
        (pod,) = cluster.pods()
        kubectl = Kubectl(kubectl_path, place.kubeconfig, tmp_path, place.api.namespace)

        def backups() -> int:
            return len(json.loads(done(place, "backups", cluster.name, "-o", "json"))["backups"])

        def shows_log() -> bool:
            return "ready to accept connections" in done(place, "logs", cluster.name, "--postgres", "--tail", "5000")

        before = eventually(backups, "there is a backup", ignored=(AssertionError,))
        done(place, "backup", cluster.name, "--yes")
        assert backups() == before + 1
        assert shows_log()
        eventually(lambda: not json.loads(done(place, "slow", cluster.name, "-o", "json"))["note"], "it samples")
        if "folders" in offered():  # a real container's user cannot change the image's files
            kubectl("exec", pod, "--", "sh", "-c", 'cd "$PGHERD_POD_ROOT/scripts" && rm job.sh')
            refused = pgherd(place, "backup", cluster.name, "--yes")
            assert refused.returncode == 1
            assert "To fix: use pgherd's image of this release" in refused.stderr
            assert shows_log()
