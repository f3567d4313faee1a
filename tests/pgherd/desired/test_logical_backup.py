"""The job that takes dumps understands the variables that it gets."""

import pytest

from pgherd.desired.logical_backup import desired_backup_job
from pgherd_instance.jobs.dumps.logical_backup import sources
from tests.pgherd.desired.validation import warnings
from tests.pgherd.plan.worlds import LEADER, make_cluster


@pytest.mark.parametrize("label", ["spilo-role", "example.org/role"])
def test_the_job_finds_the_replica_by_the_configured_label(label):
    cluster = make_cluster([LEADER], spec={"enableLogicalBackup": True}, options={"pod_role_label": label})
    job = desired_backup_job(cluster.context)
    assert job is not None
    (container,) = job["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"]
    environment = {one["name"]: one.get("value", "") for one in container["env"]}
    streams = {"status": '{"replication_state": "streaming"}'}
    pods = [
        {"metadata": {"labels": {label: role}, "annotations": streams}, "status": {"podIP": role}}
        for role in ("master", "replica")
    ]
    assert sources(environment, pods) == ["replica", "master"]


def test_a_retention_that_the_job_would_ignore_is_named():
    field = "spec.logicalBackupRetention"
    assert "all dumps" in warnings(enableLogicalBackup=True, logicalBackupRetention="3 dys")[field]
    assert field not in warnings(enableLogicalBackup=True, logicalBackupRetention="3 days")
