"""Upgrade status that a member reports in annotations of its pod (``pgherd_instance.jobs.upgrade``)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeVar

import msgspec

from pgherd.facts.instances import Instance
from pgherd.facts.view import Part

REPORT = "pgherd.io/upgrade"
SCRIPT = "pgherd.io/upgrade-script"
"""Report for Spilo's upgrade script, which sets no annotation itself. The operator derives it from the log."""
PREVIOUS_DATA = "pgherd.io/former-data"
T = TypeVar("T")


class UpgradeReport(Part, frozen=True, kw_only=True):
    """Progress of an upgrade.

    ``phase`` is ``check`` (clients unaffected), ``ready`` (the new version waits for the signal to take over), ``stop``
    (the server is stopping), ``run`` (writes wait), ``done`` or ``failed``. ``operation`` identifies the request, and
    ``at`` is the time of the report.
    """

    operation: str = ""
    phase: str = ""
    message: str = ""
    at: str = ""
    wal: str = ""
    """End of WAL on a stopped member. A string that sorts later means more data."""


class PreviousData(Part, frozen=True, kw_only=True):
    """A complete copy of the previous ``version``'s data, without hard links, and its system identifier.

    ``state`` says whether it replicates from the current data, or why it stopped. It is empty if it never did.
    """

    version: str = ""
    identifier: str = ""
    state: str = ""
    spare: str = ""
    """``true`` if another member also has this data and performs the rollback."""
    superseded: str = ""
    """``true`` if the member recorded that an upgrade carried all these rows into the current data."""

    @property
    def may_have_unique_rows(self) -> bool:
        """True unless the member recorded the opposite. Only the user may delete such data."""
        return self.superseded != "true"

    @property
    def follow(self) -> bool:
        """True if a rollback loses nothing, though it may have to wait briefly (``catch_up``)."""
        return self.state in ("follows", "catches up")

    @property
    def catch_up(self) -> bool:
        """True if the copy is still catching up."""
        return self.state == "catches up"

    def precedes_upgrade(self, running: str) -> bool:
        """True if this is the data from before an upgrade. ``running`` is the cluster's version, or empty if unknown.

        Released pods do not report this, and no pod does after a second rollback. Then the versions tell. They never
        decide whether data is deleted.
        """
        is_lower = self.version.isdecimal() and bool(running) and int(self.version) < int(running)
        return is_lower or not self.may_have_unique_rows


def upgrade_report(instance: Instance, operation: str) -> UpgradeReport | None:
    """Return the member's report for an operation, or None if it did not take part."""
    reports = (_read(UpgradeReport, instance.annotations.get(name, "")) for name in (SCRIPT, REPORT))
    return next((report for report in reports if report is not None and report.operation == operation), None)


def read_report(annotations: Mapping[str, str]) -> UpgradeReport | None:
    """Read the report from the annotations of a pod that runs pgherd's image."""
    return _read(UpgradeReport, annotations.get(REPORT, ""))


def upgrades_by_script(instance: Instance, operation: str) -> bool:
    """True if Spilo's script is running, so the operator must poll its progress."""
    report = _read(UpgradeReport, instance.annotations.get(SCRIPT, ""))
    return report is not None and report.operation == operation and report.phase == "run"


def previous_data(instance: Instance) -> PreviousData | None:
    """Return the data that a member keeps for a rollback, or None."""
    return read_previous_data(instance.annotations)


def read_previous_data(annotations: Mapping[str, str]) -> PreviousData | None:
    """Read the description of the previous data from pod annotations."""
    return _read(PreviousData, annotations.get(PREVIOUS_DATA, ""))


def _read(kind: type[T], text: str) -> T | None:
    try:
        return msgspec.json.decode(text, type=kind) if text else None
    except msgspec.MsgspecError:
        return None
