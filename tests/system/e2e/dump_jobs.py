"""Starts the job of a logical backup, and reads its result."""

from __future__ import annotations

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import eventually


def start_job(cluster: Cluster, name: str, **environment: str) -> str:
    """Start a job like ``kubectl create job --from=cronjob/…``, and return its path."""
    batch = cluster.api.root("batch/v1")
    template = cluster.api.get(f"{batch}/cronjobs/logical-backup-{cluster.name}")["spec"]["jobTemplate"]
    (container,) = template["spec"]["template"]["spec"]["containers"]
    container["env"] += [{"name": key, "value": value} for key, value in environment.items()]
    metadata = {"name": name, "labels": template["metadata"]["labels"]}
    cluster.api.call("POST", f"{batch}/jobs", {"metadata": metadata, "spec": template["spec"] | {"backoffLimit": 0}})
    return f"{batch}/jobs/{name}"


def ended(cluster: Cluster, job: str) -> str:
    """``Complete`` or ``Failed``."""

    def outcome() -> str:
        conditions = cluster.api.get(job)["status"].get("conditions") or ()
        return next((str(one["type"]) for one in conditions if one["type"] in ("Complete", "Failed")), "")

    return eventually(outcome, "the job has ended")


def log(cluster: Cluster, job: str) -> str:
    selector = f"job-name%3D{job.rpartition('/')[2]}"
    (pod,) = cluster.api.get(f"{cluster.core}/pods?labelSelector={selector}")["items"]
    return str(cluster.api.get(f"{cluster.core}/pods/{pod['metadata']['name']}/log"))
