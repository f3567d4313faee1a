"""A new standby cluster does not report its source's restore as its own."""

from __future__ import annotations

from pathlib import Path

from pgherd_instance.jobs.copy import new_data
from pgherd_instance.postgres import recovery_report


def test_a_replica_keeps_the_report_and_a_new_cluster_does_not(tmp_path: Path) -> None:
    data = tmp_path / "data"
    (copy := new_data.staging(data)).mkdir()
    recovery_report.write(copy, "restored in place")
    new_data.forget_report_of_source(data)
    assert recovery_report.read(copy)["message"] == "restored in place"
    new_data.bootstrap_marker(data).touch()
    new_data.forget_report_of_source(data)
    assert recovery_report.read(copy) == {}
