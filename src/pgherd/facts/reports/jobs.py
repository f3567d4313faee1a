"""The reports that jobs publish on their pods (:mod:`pgjobs`)."""

from __future__ import annotations

from collections.abc import Mapping

from pgjobs import UPGRADE, Phase, Report, annotation_of, earlier_reports
from pgjobs.keys import UPGRADE_SCRIPT_REPORT

URL = "url"
"""Key of the Secret that an import or export names."""


def job_report(annotations: Mapping[str, str], kind: str, job: str, *, check: bool = False) -> Report | None:
    """Return a pod's report on the job, or on its ``check``. None if the pod did not take part."""
    reports = (
        earlier_reports.decode(annotations.get(name, "")) for name in (UPGRADE_SCRIPT_REPORT, annotation_of(kind))
    )
    return next((one for one in reports if one is not None and earlier_reports.is_about(one, job, check=check)), None)


def runs_script(annotations: Mapping[str, str], job: str) -> bool:
    """True if Spilo's script is running, so the operator must poll its progress."""
    report = job_report({UPGRADE_SCRIPT_REPORT: annotations.get(UPGRADE_SCRIPT_REPORT, "")}, UPGRADE, job)
    return report is not None and report.phase is Phase.RUN


def switches_data(annotations: Mapping[str, str]) -> bool:
    """True if the pod's server is about to stop, or has stopped, for an upgrade, a restore or a rollback."""
    report = earlier_reports.decode(annotations.get(annotation_of(UPGRADE), ""))
    return report is not None and report.phase in (Phase.STOP, Phase.RUN)
