"""The Job that restores a logical backup."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.cli.recovery.restore_from_dump import backup_job, restoring_job
from pgherd.desired.backup_proof import desired_proof_job
from pgherd.desired.logical_backup import desired_backup_job
from pgherd.errors import PgherdError
from tests.pgherd.desired.contexts import context, manifest


def cron_jobs(name: str, **spec: Any) -> list[dict[str, Any]]:
    """The CronJobs of a cluster, in the order in which the API server lists them."""
    ctx = context(manifest(metadata={"name": name}, enableBackupProof=True, **spec))
    made = (desired_backup_job(ctx), desired_proof_job(ctx))
    return sorted((job for job in made if job), key=lambda job: str(job["metadata"]["name"]))


@pytest.mark.parametrize("name", ["ferry-timetable", "zebra"])
def test_the_job_is_made_from_the_cron_job_of_dumps(name: str) -> None:
    other = cron_jobs("acid-other", enableLogicalBackup=True)
    found = backup_job([*other, *cron_jobs(name, enableLogicalBackup=True)], name)
    assert found["metadata"]["name"] == f"logical-backup-{name}"
    with pytest.raises(PgherdError, match="has no logical backups"):
        backup_job([*other, *cron_jobs(name)], name)


def test_a_container_that_a_policy_added_stays_as_it_is() -> None:
    job = backup_job(cron_jobs("acid-demo", enableLogicalBackup=True), "acid-demo")
    containers = job["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"]
    containers.insert(0, {"name": "agent", "image": "agent"})
    restoring = restoring_job(job, "acid-new", {"secretKeyRef": {"name": "a", "key": "password"}}, "latest")
    agent, ours = restoring["spec"]["template"]["spec"]["containers"]
    assert agent == {"name": "agent", "image": "agent"}
    environment = {entry["name"]: entry.get("value") for entry in ours["env"]}
    assert environment["LOGICAL_BACKUP_RESTORE"] == "latest"
    assert environment["LOGICAL_BACKUP_RESTORE_INTO"] == "acid-new"
