"""Compares the status with the faults that the auditor finds.

Invariant: within two minutes, damage is repaired, or the status names it. Without damage, the status is good.
"""

from __future__ import annotations

import re
import time
from collections.abc import Iterator, Mapping
from typing import Any

from tests.support.host.polling import PATIENCE
from tests.system.random_user.team import Team

NOTICED_WITHIN = 120
PAUSE = 2.0
"""Seconds between two audits. Each one opens about twenty connections."""
GOOD_IF_FALSE = ("Progressing", "Degraded", "Paused", "Reconciling", "Stalled")
NOT_JUDGED = ("Responsive", "DiskSpace", "BackupProved", "Dumped")
"""The first two depend on the machine. The drill does not schedule the jobs of the others."""
NO_ZONES = re.compile(r"SurvivesZoneLoss=Unknown \w+: the node of \S+ has no known label")
"""The right answer on this platform, whose nodes have no zones."""


def complaints(status: Mapping[str, Any]) -> Iterator[str]:
    """Yield the conditions that are not good, including the unknown ones."""
    for condition in status.get("conditions", []):
        kind, reason = condition["type"], condition["reason"]
        is_good = condition["status"] == str(kind not in GOOD_IF_FALSE)
        line = f"{kind}={condition['status']} {reason}: {condition['message']}"
        is_expected = reason == "SingleMember" or NO_ZONES.match(line)
        if not is_good and kind not in NOT_JUDGED and not is_expected:
            yield line


def _complaints_of(team: Team) -> list[str]:
    clusters = filter(None, (team.cluster, team.standby))
    return [complaint for cluster in clusters for complaint in complaints(cluster.resource["status"])]


def wait_until_sound(team: Team) -> None:
    """Require that the auditor finds nothing, and that the status agrees."""
    deadline = time.monotonic() + PATIENCE
    while (said := _complaints_of(team)) or team.auditor.find_fault():
        assert time.monotonic() < deadline, (
            f"the auditor finds: {team.auditor.find_fault() or 'nothing'}; status: {said}"
        )
        time.sleep(PAUSE)


def verdict(team: Team, subject: str) -> str:
    """Wait until the damage is repaired, or a complaint matches ``subject``. Return which, and after how long."""
    begin = time.monotonic()
    while True:
        waited = time.monotonic() - begin
        said = _complaints_of(team)
        # Progress only announces a repair.
        named = [
            one
            for one in said
            if re.search(subject, one) and not one.startswith(("Progressing", "Reconciling", "RolledOut"))
        ]
        if named:
            return f"named after {waited:.0f} s: {named[0]}"
        if not (fault := team.auditor.find_fault()):
            return f"repaired after {waited:.0f} s"
        assert waited < NOTICED_WITHIN, f"the status does not name this: {fault}; it says: {said or 'all is well'}"
        time.sleep(PAUSE)
