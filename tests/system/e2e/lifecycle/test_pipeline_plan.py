"""The output and the exit codes of ``pgherd plan`` for a running cluster, as a pipeline sees them."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import eventually, platform

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("folders")]


def test_a_deletion_and_a_failed_image_are_not_nothing_to_do(tmp_path: Path) -> None:
    with platform({}) as place:

        def pgherd(*words: str) -> subprocess.CompletedProcess[str]:
            where = ["--kubeconfig", str(place.kubeconfig), "-n", place.api.namespace]
            return subprocess.run([sys.executable, "-m", "pgherd.cli", *where, *words], capture_output=True, text=True)

        place.operator.start()
        cluster = Cluster(place.api, "acid-shop").create(numberOfInstances=1, users={}, databases={})
        cluster.wait_settled(members=1)
        assert pgherd("plan", "-A").returncode == 0

        folder = tmp_path / "fleet"
        folder.mkdir()
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": place.api.namespace}}
        (folder / "namespace.yaml").write_text(yaml.safe_dump(namespace))
        pruned = pgherd("plan", "-f", str(folder), "--prune")
        assert pruned.returncode == 2, pruned.stderr
        assert "delete      StatefulSet/acid-shop" in pruned.stdout
        assert "may delete  PersistentVolumeClaim/pgdata-acid-shop-0" in pruned.stdout

        place.settings(docker_image="absent.invalid/postgres:1")
        eventually(
            lambda: "failed the image check" in cluster.condition("Progressing").get("message", ""), "it is held back"
        )
        held = eventually(lambda: (one := pgherd("plan", "-A")).returncode and one, "the plan fails")
        assert (held.returncode, "changes are held back for" in held.stderr) == (1, True)
        assert "acid-shop: no step is possible" in held.stdout
        assert "nothing to do" not in held.stdout
