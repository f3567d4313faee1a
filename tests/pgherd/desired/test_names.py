"""Names of children that are derived from a long cluster name."""

from __future__ import annotations

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.desired.logical_backup import desired_backup_job
from pgherd.desired.names import backup_job_names
from pgherd.desired.obsolete import obsolete_children
from tests.pgherd.plan.worlds import LEADER, effects, make_cluster, plan

LONGEST_CRON_JOB = 52
BACKUP = {"enableLogicalBackup": True}
LONG_PREFIX = {"logical_backup_job_prefix": "nightly-dumps-of-all-databases-of-the-ferry-"}


def test_clusters_with_long_names_share_no_cron_job() -> None:
    config, beginning = OperatorConfiguration(), "ferry-passenger-registration-archive"
    north, south = (backup_job_names(f"{beginning}-{place}", config) for place in ("north", "south"))
    assert north[0] != south[0]
    assert north[1] == south[1] == f"logical-backup-{beginning}-"[:LONGEST_CRON_JOB].rstrip("-")
    assert len(north[0]) <= LONGEST_CRON_JOB
    assert backup_job_names("acid-shop", config) == ("logical-backup-acid-shop",) * 2


def test_a_cron_job_that_exists_keeps_its_name() -> None:
    new, previous = backup_job_names("acid-demo", make_cluster([LEADER], options=LONG_PREFIX).config)
    made = effects(plan([LEADER], spec=BACKUP, was={}, options=LONG_PREFIX), "logical backup")
    assert made == [f"create CronJob/{new}"]

    job = desired_backup_job(make_cluster([LEADER], spec=BACKUP, options=LONG_PREFIX).context)
    assert job is not None
    live = {**job, "metadata": {**job["metadata"], "name": previous, "uid": "a", "resourceVersion": "1"}}
    around = {"options": LONG_PREFIX, "extra": [live]}
    assert effects(plan([LEADER], spec=BACKUP, was={}, **around), "logical backup") == [f"apply CronJob/{previous}"]
    assert obsolete_children(make_cluster([LEADER], was={}, **around).context)[1].name == previous
