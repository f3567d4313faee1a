"""The reports that jobs publish on their pods (:mod:`pgjobs`)."""

from __future__ import annotations

from collections.abc import Mapping

from pgjobs import UPGRADE, Phase, Report, annotation_of
from pgjobs.keys import UPGRADE_SCRIPT_REPORT

URL = "url"
"""Key of the Secret that an import or export names."""


def job_report(annotations: Mapping[str, str], kind: str, job: str, *, check: bool = False) -> Report | None:
    """Return a pod's report on the job, or on its ``check``. None if the pod did not take part."""
    for name, identifier in ((UPGRADE_SCRIPT_REPORT, script_id(job, check=check)), (annotation_of(kind), job)):
        if (report := Report.parse(annotations.get(name, ""))) and report.is_about(identifier, check=check):
            return report
    return None


def script_id(job: str, *, check: bool = False) -> str:
    """Return the id in the reports on Spilo's script. They have no goal, so a suffix marks the check."""
    name = job.partition("/")[0]
    return f"{name}-first" if check else name


def runs_script(annotations: Mapping[str, str], job: str) -> bool:
    """True if Spilo's script is running, so the operator must poll its progress."""
    report = job_report({UPGRADE_SCRIPT_REPORT: annotations.get(UPGRADE_SCRIPT_REPORT, "")}, UPGRADE, job)
    return report is not None and report.phase is Phase.RUN


def switches_data(annotations: Mapping[str, str]) -> bool:
    """True if the pod's server is about to stop, or has stopped, for an upgrade, a restore or a rollback."""
    report = Report.parse(annotations.get(annotation_of(UPGRADE), ""))
    return report is not None and report.phase in (Phase.STOP, Phase.RUN)
