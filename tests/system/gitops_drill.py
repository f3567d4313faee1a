"""``make test-gitops``: tools apply, delete and restore the production example on real Kubernetes, under writes.

This is no pytest test, because it needs its own Kubernetes with the whole chart.
"""

from __future__ import annotations

import contextlib
import shutil
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import yaml

from tests.pgherd.api.scripts import program
from tests.support.kube import operation_objects
from tests.support.kube.api_client import eventually
from tests.support.platform.clusters import Cluster, Writer
from tests.support.platform.kubernetes_platform import folder_of, processes_of
from tests.support.platform.namespace_backups import (
    BEFORE_THE_RESOURCE,
    NamespaceBackup,
    create_namespace,
    delete_namespace,
)
from tests.support.platform.production_site import BUCKET, NAME, STATE, Relay, run, say, show, site
from tests.support.stores.object_stores import Servers

HOME = STATE / "gitops"
PGHERD = (sys.executable, "-m", "pgherd.cli")
MEMBERS, OTHER_OPERATIONS, SYNC_INTERVAL = 3, 25, 3.0
IDENTIFIER = "SELECT system_identifier FROM pg_control_system()"


def kubectl(*words: str, stdin: str = "") -> str:
    return run(program("kubectl"), *words, stdin=stdin)


@contextlib.contextmanager
def applying(*files: str) -> Iterator[None]:
    """Apply the files every few seconds, as the self-healing of Argo CD does."""
    stop = threading.Event()

    def loop() -> None:
        while not stop.wait(SYNC_INTERVAL):
            kubectl("apply", "--field-manager", "argocd-controller", "-f", "-", stdin="---\n".join(files))

    with ThreadPoolExecutor() as threads:
        looping = threads.submit(loop)
        try:
            yield
        finally:
            stop.set()
        looping.result()


def scale_operator(replicas: int) -> None:
    kubectl("-n", "pgherd", "scale", "deployment/pgherd", f"--replicas={replicas}")
    eventually(lambda: len(kubectl("-n", "pgherd", "get", "pods", "-o", "name").split()) == replicas, "it is scaled")


def wait_backed_up(cluster: Cluster) -> None:
    cluster.wait_settled(members=MEMBERS)
    eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "it has a backup")


def rows(cluster: Cluster) -> set[int]:
    return set(cluster.ask("SELECT array_agg(number) FROM written"))


def declare_restore(cluster: Cluster) -> str:
    """Return the file of a restore to a time between two commits."""
    with Writer(cluster) as writer:
        writer.progress(200)
        spec = {"cluster": NAME, "action": "Restore", "arguments": {"at": cluster.ask("SELECT now()").isoformat()}}
        writer.progress(200)
    head = {"apiVersion": "pgherd.io/v1alpha1", "kind": "PostgresOperation"}
    return yaml.safe_dump({**head, "metadata": {"name": f"{NAME}-undo"}, "spec": spec})


def restore_runs_once(cluster: Cluster) -> None:
    with Writer(cluster, table="during_restore"):
        assert operation_objects.ended(cluster, "undo")["phase"] == "Succeeded"
    wait_backed_up(cluster)
    identifier = cluster.ask(IDENTIFIER)
    with Writer(cluster) as writer:
        show("restore", NAME, "--confirm", "--yes")
        for _ in range(OTHER_OPERATIONS):
            run(*PGHERD, "reload", NAME, "--yes")
        scale_operator(0)
        scale_operator(1)
        run(*PGHERD, "reload", NAME, "--yes")
        assert operation_objects.ended(cluster, "undo")["phase"] == "Succeeded"
        kubectl("delete", "postgresoperation", f"{NAME}-undo")
        assert "has run before" in operation_objects.ended(cluster, "undo")["message"]
        writer.progress()
    assert (cluster.ask(IDENTIFIER), writer.lost()) == (identifier, set())
    say(f"the restore ran once; all {len(writer.acknowledged)} later commits are there")


def deletions_are_refused(cluster: Cluster) -> None:
    with Writer(cluster) as writer:
        for operators in (0, 1):
            scale_operator(operators)
            for target in (f"postgresql/{NAME}", "namespace/shop"):
                refusal = subprocess.run([program("kubectl"), "delete", target], capture_output=True, text=True)
                say(f"$ kubectl delete {target}\n{refusal.stderr}")
                assert f"pgherd set -n shop {NAME} deletionProtection=false" in refusal.stderr
                writer.progress()
    assert (writer.errors, writer.lost()) == ([], set())


def restore_namespace(backup: NamespaceBackup, original: Cluster, namespace: str) -> Cluster:
    """The pods run before the resource and their permissions exist."""
    cluster = Cluster(create_namespace(original.api, namespace), NAME)
    backup.restore(cluster.api, BEFORE_THE_RESOURCE)
    eventually(lambda: all(pod["status"]["phase"] == "Running" for pod in cluster.pods().values()), "the pods run")
    backup.restore(cluster.api)
    wait_backed_up(cluster)
    assert "has run before" in operation_objects.ended(cluster, "undo")["message"]
    assert cluster.ask("SELECT true", cluster.service_address("-pooler"), user="shop_owner_user", database="shop")
    show("status", "-n", namespace, NAME, "-o", "wide")
    return cluster


def give_up(cluster: Cluster) -> None:
    run(*PGHERD, "set", "-n", cluster.api.namespace, NAME, "deletionProtection=false", "--yes")
    run(*PGHERD, "delete", "-n", cluster.api.namespace, NAME, "--yes")
    delete_namespace(cluster.api)


def copies_have_the_data_of_the_backup(cluster: Cluster) -> None:
    api, resource = cluster.api, cluster.resource
    (HOME / "backup").mkdir(exist_ok=True)
    with Writer(cluster) as writer:
        writer.progress()
        before = rows(cluster)
        backup = NamespaceBackup.take(api, HOME / "backup", partial(folder_of, api), partial(processes_of, api))
        writer.progress()
        after = rows(cluster)
        copy = restore_namespace(backup, cluster, "trial")
        in_backup = rows(copy)
    assert before <= in_backup < after
    assert not writer.lost()
    give_up(copy)
    latest = rows(cluster)
    give_up(cluster)
    cluster = restore_namespace(backup, cluster, "shop")
    assert rows(cluster) == in_backup
    assert "has later commits" in cluster.condition("Recovered")["message"]
    source = {"cluster": NAME, "uid": resource["metadata"]["uid"], "timestamp": "latest"}
    clone = Cluster(api, "acid-later").create(numberOfInstances=1, clone=source, backup=resource["spec"]["backup"])
    clone.wait_settled(members=1)
    assert rows(clone) == latest
    say(f"both copies have the backup's {len(in_backup)} rows, and the original's archive has all {len(latest)}")


def main() -> None:
    shutil.rmtree(HOME / "backup", ignore_errors=True)
    with Servers(s3_bucket=BUCKET) as servers:
        relay = Relay(servers.variables("s3", "")["AWS_ENDPOINT"])
        with site(HOME / "kubernetes", relay, namespace="shop") as cluster:
            wait_backed_up(cluster)
            with applying(kubectl("apply", "view-last-applied", f"postgresql/{NAME}"), declare_restore(cluster)):
                restore_runs_once(cluster)
                deletions_are_refused(cluster)
            copies_have_the_data_of_the_backup(cluster)
    say("passed; deleting the folders")
    shutil.rmtree(HOME)


if __name__ == "__main__":
    main()
