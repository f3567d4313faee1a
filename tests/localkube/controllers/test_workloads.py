"""Deployments, Jobs and CronJobs: the same tests on localkube's controllers and on Kubernetes' own.

There is no node, so the test sets each pod's status. ``test_poolers.py`` covers pods with real processes.
"""

from __future__ import annotations

import asyncio
import threading
import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
import urllib3

from localkube.cluster import Cluster
from localkube.controllers import cronjob, deployment, garbage, job
from tests.support.host.polling import eventually
from tests.support.kube.kubeservers import KubeServer, own_kubernetes, start_kube_controller_manager

pytestmark = pytest.mark.xdist_group("workloads")
MERGE = {"Content_Type": "application/merge-patch+json"}
LABELS = {"app": "x"}
Object = dict[str, Any]


@pytest.fixture(scope="module")
def localkube_controllers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[KubeServer]:
    cluster = Cluster(tmp_path_factory.mktemp("workloads"))
    cluster.runners = (deployment.run, job.run, cronjob.run, garbage.run)
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    try:
        asyncio.run_coroutine_threadsafe(cluster.start(), loop).result()
        pool = urllib3.PoolManager(timeout=60)
        yield KubeServer("localkube", cluster.base_url, cluster.accounts.admin, cluster.home / "kubeconfig", pool)
    finally:
        asyncio.run_coroutine_threadsafe(cluster.stop(), loop).result()
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()


@pytest.fixture(scope="module")
def kubernetes_controllers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[KubeServer]:
    """Use a separate API server. On the shared one, the controllers would change the objects of other tests."""
    with own_kubernetes(tmp_path_factory.mktemp("apiserver")) as server:
        process = start_kube_controller_manager(server, tmp_path_factory.mktemp("controllers"))
        try:
            yield server
        finally:
            process.kill()
            process.wait()


@dataclass
class Place:
    """A namespace and the stand-in for its node."""

    kube: KubeServer
    namespace: str

    def call(self, method: str, path: str, body: Any = None, **headers: str) -> Any:
        group = {"deployments": "apps/v1", "jobs": "batch/v1", "cronjobs": "batch/v1"}.get(path.split("/")[0])
        root = f"/apis/{group}" if group else "/api/v1"
        answer = self.kube.call(method, f"{root}/namespaces/{self.namespace}/{path}", body, **headers)
        assert answer.code < 300, answer.body
        return answer.body

    def get(self, path: str) -> Any:
        return self.call("GET", path)

    def patch(self, path: str, body: Object) -> None:
        self.call("PATCH", path, body, **MERGE)

    def pods(self) -> list[Object]:
        """Return the pods that are not terminating, oldest first."""
        staying = [pod for pod in self.get("pods")["items"] if "deletionTimestamp" not in pod["metadata"]]
        return sorted(staying, key=lambda pod: pod["metadata"]["creationTimestamp"])

    def make_ready(self, pod: Object) -> None:
        condition = {"type": "Ready", "status": "True", "lastTransitionTime": stamp()}
        self.tell(pod, {"phase": "Running", "conditions": [condition]})

    def end(self, pod: Object, phase: str, ago: float = 0) -> None:
        """``ago``: seconds since the end."""
        ended = {"exitCode": int(phase == "Failed"), "startedAt": stamp(ago), "finishedAt": stamp(ago)}
        container = {"name": "c", "image": "i", "imageID": "", "ready": False, "restartCount": 0}
        self.tell(pod, {"phase": phase, "containerStatuses": [container | {"state": {"terminated": ended}}]})

    def tell(self, pod: Object, status: Object) -> None:
        self.patch(f"pods/{pod['metadata']['name']}/status", {"status": status})


def stamp(ago: float = 0) -> str:
    return (datetime.now(UTC) - timedelta(seconds=ago)).strftime("%Y-%m-%dT%H:%M:%SZ")


@pytest.fixture(params=["localkube", pytest.param("kubernetes", marks=pytest.mark.long)])
def place(request: pytest.FixtureRequest) -> Iterator[Place]:
    kube: KubeServer = request.getfixturevalue(f"{request.param}_controllers")
    name = f"t-{uuid.uuid4().hex[:10]}"
    assert kube.call("POST", "/api/v1/namespaces", {"metadata": {"name": name}}).code == 201
    yield Place(kube, name)
    kube.call("DELETE", f"/api/v1/namespaces/{name}")


def template(image: str = "i", **spec: Any) -> Object:
    container = {"name": "c", "image": image}
    return {
        "metadata": {"labels": LABELS},
        "spec": {"terminationGracePeriodSeconds": 0, "containers": [container], **spec},
    }


def make_deployment(place: Place, **spec: Any) -> None:
    body = {"replicas": 2, "selector": {"matchLabels": LABELS}, "template": template(), **spec}
    place.call("POST", "deployments", {"metadata": {"name": "d"}, "spec": body})
    eventually(lambda: len(place.pods()) == 2, "two pods")


def all_ready(place: Place) -> None:
    for pod in place.pods():
        if pod["status"].get("phase") != "Running":
            place.make_ready(pod)


def images(place: Place) -> list[str]:
    """The pods' images, sorted; an image marks the template that a pod was made from."""
    return sorted(pod["spec"]["containers"][0]["image"] for pod in place.pods())


def counts(place: Place) -> Object:
    """Status without conditions."""
    return {name: value for name, value in place.get("deployments/d")["status"].items() if name != "conditions"}


def conditions(place: Place) -> dict[str, str]:
    entries = place.get("deployments/d")["status"]["conditions"]
    return {entry["type"]: f"{entry['status']} {entry['reason']}" for entry in entries}


def test_a_deployment_reports_its_available_pods(place: Place) -> None:
    make_deployment(place)
    unready = {"observedGeneration": 1, "replicas": 2, "updatedReplicas": 2, "unavailableReplicas": 2}
    eventually(lambda: counts(place) == unready, "the status names two pods")
    assert conditions(place) == {
        "Available": "False MinimumReplicasUnavailable",
        "Progressing": "True ReplicaSetUpdated",
    }
    all_ready(place)
    ready = {"observedGeneration": 1, "replicas": 2, "updatedReplicas": 2, "readyReplicas": 2, "availableReplicas": 2}
    eventually(lambda: counts(place) == ready, "the status names two ready pods")
    serving = {"Available": "True MinimumReplicasAvailable", "Progressing": "True NewReplicaSetAvailable"}
    eventually(lambda: conditions(place) == serving, "it is available")
    # A pod that becomes unhealthy later does not count as a rollout.
    place.tell(place.pods()[0], {"conditions": [{"type": "Ready", "status": "False"}]})
    place.tell(place.pods()[1], {"conditions": [{"type": "Ready", "status": "False"}]})
    serving["Available"] = "False MinimumReplicasUnavailable"
    eventually(lambda: conditions(place) == serving, "it is no longer available")


def test_a_stalled_rollout_exceeds_its_deadline(place: Place) -> None:
    make_deployment(place, progressDeadlineSeconds=1)
    late = "False ProgressDeadlineExceeded"
    eventually(lambda: conditions(place)["Progressing"] == late, "the deadline has passed")
    all_ready(place)
    eventually(lambda: conditions(place)["Progressing"] == "True NewReplicaSetAvailable", "it has arrived after all")


def test_lost_pods_are_replaced(place: Place) -> None:
    make_deployment(place)
    deleted, failed = place.pods()
    place.call("DELETE", f"pods/{deleted['metadata']['name']}")
    place.end(failed, "Failed")

    def replaced() -> bool:
        running = [pod["metadata"]["name"] for pod in place.pods() if pod["status"]["phase"] == "Pending"]
        return len(running) == 2 and not {deleted["metadata"]["name"], failed["metadata"]["name"]} & set(running)

    eventually(replaced, "two others")


def test_a_new_template_replaces_pod_by_pod(place: Place) -> None:
    make_deployment(place)
    all_ready(place)
    eventually(lambda: counts(place).get("readyReplicas") == 2, "both are ready")
    place.patch("deployments/d", {"spec": {"template": template("new")}})
    # With 25 % of two replicas, there is one surge pod and none is unavailable.
    eventually(lambda: images(place) == ["i", "i", "new"], "one more")
    all_ready(place)
    eventually(lambda: images(place) == ["i", "new", "new"], "an old one has gone, a second new one has come")
    all_ready(place)
    eventually(lambda: images(place) == ["new", "new"], "the last old one has gone")


def test_a_pod_counts_after_it_has_been_ready_for_a_while(place: Place) -> None:
    make_deployment(place, minReadySeconds=2)
    all_ready(place)
    eventually(lambda: counts(place).get("readyReplicas") == 2, "both are ready")
    eventually(lambda: counts(place).get("availableReplicas") == 2, "both are available, without another event")
    place.patch("deployments/d", {"spec": {"minReadySeconds": 500, "template": template("new")}})
    eventually(lambda: images(place) == ["i", "i", "new"], "one more")
    all_ready(place)
    eventually(lambda: counts(place).get("readyReplicas") == 3, "the new one is ready")
    assert images(place) == ["i", "i", "new"], "no old one goes before it is available"


def test_recreate_deletes_all_old_pods_first(place: Place) -> None:
    make_deployment(place, strategy={"type": "Recreate"})
    before = {pod["metadata"]["uid"] for pod in place.pods()}
    all_ready(place)
    place.patch("deployments/d", {"spec": {"template": template("new")}})
    eventually(lambda: images(place) == ["new", "new"], "both are new")
    assert not before & {pod["metadata"]["uid"] for pod in place.pods()}


def test_scaling_keeps_the_pods_that_serve(place: Place) -> None:
    make_deployment(place)
    serving = place.pods()[1]
    place.make_ready(serving)
    eventually(lambda: counts(place).get("readyReplicas") == 1, "one is ready")
    place.patch("deployments/d", {"spec": {"replicas": 1}})
    eventually(lambda: len(place.pods()) == 1, "one is left")
    assert place.pods()[0]["metadata"]["uid"] == serving["metadata"]["uid"]
    place.call("DELETE", "deployments/d", {"propagationPolicy": "Foreground"})
    eventually(lambda: not place.pods() and not place.get("deployments")["items"], "all of it has gone")


def make_job(place: Place, **spec: Any) -> None:
    body = {"template": template(restartPolicy="Never"), **spec}
    place.call("POST", "jobs", {"metadata": {"name": "j"}, "spec": body})
    eventually(lambda: len(place.pods()) == 1, "a pod")


def finished(place: Place, name: str = "j") -> list[tuple[str, str]]:
    """Type and reason of each condition."""
    conditions = place.get(f"jobs/{name}")["status"].get("conditions", [])
    return [(condition["type"], condition["reason"]) for condition in conditions]


def test_a_job_ends_with_its_pod_and_is_deleted_after_its_ttl(place: Place) -> None:
    make_job(place, ttlSecondsAfterFinished=3)
    assert place.pods()[0]["metadata"]["labels"]["job-name"] == "j"
    place.end(place.pods()[0], "Succeeded")
    done = [("SuccessCriteriaMet", "CompletionsReached"), ("Complete", "CompletionsReached")]
    eventually(lambda: finished(place) == done, "the job is complete")
    assert place.get("jobs/j")["status"]["succeeded"] == 1
    eventually(lambda: not place.get("jobs")["items"] and not place.pods(), "job and pod have gone")


def test_a_failed_pod_is_recreated_until_the_limit(place: Place) -> None:
    make_job(place, backoffLimit=1)
    place.end(place.pods()[0], "Failed", ago=8)
    # 10 s after the end of the first.
    eventually(lambda: len(place.pods()) == 2, "another one, while the failed one stays for its log")
    assert place.get("jobs/j")["status"]["failed"] == 1
    running = next(pod for pod in place.pods() if pod["status"]["phase"] != "Failed")
    place.end(running, "Failed")
    over = [("FailureTarget", "BackoffLimitExceeded"), ("Failed", "BackoffLimitExceeded")]
    eventually(lambda: finished(place) == over, "the job has failed")
    assert place.get("jobs/j")["status"]["failed"] == 2


def make_cron_job(place: Place, missed: float = 1000, **spec: Any) -> None:
    """Every minute; its last Job was made so many seconds ago, so one is due at once."""
    job = {"metadata": {"labels": {"of": "c"}}, "spec": {"template": template(restartPolicy="Never")}}
    body = {"schedule": "* * * * *", "jobTemplate": job, "suspend": True, **spec}
    place.call("POST", "cronjobs", {"metadata": {"name": "c"}, "spec": body})
    place.patch("cronjobs/c/status", {"status": {"lastScheduleTime": stamp(missed)}})


def jobs(place: Place) -> list[str]:
    return sorted(job["metadata"]["name"] for job in place.get("jobs")["items"])


def test_a_cron_job_catches_up_on_the_last_missed_run(place: Place) -> None:
    make_cron_job(place)
    place.patch("cronjobs/c", {"spec": {"suspend": False}})
    # List before any other write, because a controller does not retry after a conflict.
    status = eventually(lambda: (s := place.get("cronjobs/c")["status"]).get("active") and s, "a job is listed")
    place.patch("cronjobs/c", {"spec": {"suspend": True}})
    first = place.get(f"jobs/{jobs(place)[0]}")
    assert next(one["name"] for one in status["active"]) == first["metadata"]["name"]
    scheduled = datetime.fromisoformat(status["lastScheduleTime"])
    assert scheduled.second == 0
    assert first["metadata"]["labels"] == {"of": "c"}
    # More than one only if a minute began meanwhile.
    assert len(jobs(place)) <= 2


def test_a_running_job_blocks_the_next(place: Place) -> None:
    make_cron_job(place, concurrencyPolicy="Forbid")
    place.patch("cronjobs/c", {"spec": {"suspend": False}})
    first = eventually(lambda: jobs(place), "a job")
    eventually(lambda: place.get("cronjobs/c")["status"].get("active"), "it is active")
    place.patch("cronjobs/c/status", {"status": {"lastScheduleTime": stamp(1000)}})
    reason = "events?fieldSelector=reason%3DJobAlreadyActive"
    eventually(lambda: place.get(reason)["items"], "the event that says so")
    assert jobs(place) == first


def test_finished_jobs_beyond_the_limit_are_deleted(place: Place) -> None:
    make_cron_job(place, successfulJobsHistoryLimit=1)
    owner = place.get("cronjobs/c")["metadata"]
    reference = {"apiVersion": "batch/v1", "kind": "CronJob", "name": "c", "uid": owner["uid"], "controller": True}
    for name in ("first", "second"):
        metadata = {"name": name, "ownerReferences": [reference]}
        place.call("POST", "jobs", {"metadata": metadata, "spec": {"template": template(restartPolicy="Never")}})
        pod = eventually(lambda: [pod for pod in place.pods() if pod["status"]["phase"] == "Pending"], "its pod")[0]
        place.end(pod, "Succeeded")
        eventually(lambda name=name: finished(place, name), "it is complete")
    eventually(lambda: jobs(place) == ["second"], "the first one has gone")
