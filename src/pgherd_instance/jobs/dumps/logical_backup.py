"""``logical-backup``: dump a replica to a store, or restore such a dump (spec instance 5)."""

from __future__ import annotations

import json
import logging
import os
import subprocess
import time
from collections.abc import Mapping, Sequence
from typing import Any

from pgarchive.errors import ArchiveError
from pgarchive.store import Store
from pgarchive.system.numbers import number, seconds
from pgherd_instance.dcs.kubernetes_api import Api, ApiError
from pgherd_instance.jobs.dumps import dump_files, dump_owners, dump_restore, dump_store
from pgherd_instance.system import signals
from pgherd_instance.system.errors import InstanceError

logger = logging.getLogger(__name__)


def main(_: Sequence[str]) -> int:
    """Take a dump, or restore the one in ``LOGICAL_BACKUP_RESTORE``. Return 0 on success.

    :raises InstanceError: it failed. A failed dump is never listed.
    """
    signals.exit_on_sigterm()
    environment = os.environ
    try:
        store = dump_store.open_place(environment)
        if desired := environment.get("LOGICAL_BACKUP_RESTORE"):
            _restore(environment, store, desired)
            return 0
        cluster = dump_owners.cluster_of(environment)
        with dump_owners.reserved(store, cluster, int(time.time())) as timestamp:
            _dump(environment, store, timestamp)
        retention = environment.get("LOGICAL_BACKUP_S3_RETENTION_TIME", "")
        for old in dump_owners.Dumps.read(store, cluster).outdated(retention):
            dump_store.remove(store, old)
            logger.info("%d: expired and deleted", old)
        dump_store.remove_unfinished(store, timestamp)
    except ArchiveError as error:
        raise InstanceError(str(error)) from None
    return 0


def _restore(environment: Mapping[str, str], store: Store, desired: str) -> None:
    cluster = environment["LOGICAL_BACKUP_RESTORE_INTO"]
    members = pods({**environment, "SCOPE": cluster})
    primaries = [pod for pod in members if pod["metadata"]["labels"][_role_label(environment)] == "master"]
    if not primaries:
        raise InstanceError(f"cluster {cluster} has no primary to restore into")
    host = str(primaries[0]["status"]["podIP"])
    await_server(environment, host)
    if desired == dump_restore.LATEST:
        desired = str(dump_owners.Dumps.read(store, dump_owners.cluster_of(environment)).latest() or desired)
    dump_restore.restore(store, desired, host, is_copy=cluster != environment["SCOPE"])


def _dump(environment: Mapping[str, str], store: Store, timestamp: int) -> None:
    """Take a dump.

    A replica may cancel a long dump because of a recovery conflict, so a failed dump is retried on the next source.
    """
    hosts = sources(environment, pods(environment))[:2]
    for host in hosts:
        await_server(environment, host)
        try:
            if environment.get("LOGICAL_BACKUP_FORMAT") == "databases":
                files = dump_files.by_database(host, store, timestamp, number(environment, "LOGICAL_BACKUP_JOBS"))
            else:
                files = dump_files.whole(host, store, timestamp)
        except InstanceError as error:
            if host == hosts[-1]:
                raise
            logger.warning("%s; trying %s", error, hosts[-1])
            continue
        dump_files.describe(store, timestamp, host, files, dump_owners.cluster_of(environment))
        logger.info("%d in %s: %d bytes, from %s", timestamp, store, sum(file.size for file in files), host)
        break


def pods(environment: Mapping[str, str]) -> list[dict[str, Any]]:
    """Return the cluster's members. Pooler pods also have a role label and are filtered out. Raises InstanceError.

    The request is repeated while connections fail, as they do until a service mesh's proxy has started.
    """
    api = Api({"namespace": environment["POD_NAMESPACE"]}, environment["SCOPE"], member="")
    selector = f"{environment['CLUSTER_NAME_LABEL']}={api.scope},{_role_label(environment)},!connection-pooler"
    retries = number(environment, "LOGICAL_BACKUP_CONNECT_RETRIES") - 1
    while True:
        try:
            return api.pods(selector)
        except ApiError as error:
            if error.status or retries <= 0:
                raise InstanceError(f"cannot list the pods of cluster {api.scope}: {error}") from None
            logger.warning("the API server does not answer: %s", error)
        retries -= 1
        time.sleep(seconds(environment, "LOGICAL_BACKUP_CONNECT_RETRY_DELAY", 2))


def _role_label(environment: Mapping[str, str]) -> str:
    return environment.get("KUBERNETES_ROLE_LABEL") or "spilo-role"


def sources(environment: Mapping[str, str], members: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return the addresses to dump from, best first: streaming replicas, to spare the primary, then the primary.

    Replicas that do not stream come last, because their data may be stale.
    """

    def order(pod: Mapping[str, Any]) -> int:
        metadata = pod["metadata"]
        patroni = json.loads(metadata.get("annotations", {}).get("status") or "{}")
        if metadata["labels"][_role_label(environment)] != "replica":
            return 1
        return 0 if patroni.get("replication_state") == "streaming" else 2

    running = sorted((pod for pod in members if pod["status"].get("podIP")), key=order)
    if not running:
        raise InstanceError(f"cluster {environment['SCOPE']} has no pod to dump from")
    return [str(pod["status"]["podIP"]) for pod in running]


def await_server(environment: Mapping[str, str], host: str) -> None:
    pause = seconds(environment, "LOGICAL_BACKUP_CONNECT_RETRY_DELAY", 2)
    attempts = number(environment, "LOGICAL_BACKUP_CONNECT_RETRIES")
    for _ in range(attempts):
        if subprocess.run(["pg_isready", "--quiet", "--host", host]).returncode == 0:
            return
        time.sleep(pause)
    raise InstanceError(f"the server at {host} does not accept connections after {attempts} attempts")
