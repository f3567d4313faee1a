"""Previews which objects the deletion of a cluster removes and which it keeps."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime

from msgspec import structs

from pgherd.api.conditions import ConditionType, Reason
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.conditions.problems import is_restorable
from pgherd.facts.observed import Observed
from pgherd.facts.records.previous_copies import stored_copies
from pgherd.plan.deletion.tear_down import groups, members_of, protection, stays_because
from pgherd.plan.plan import Blocked
from pgjobs.keys import DELETION_CONFIRMED

CLAIM, SECRET, ARCHIVE = "PersistentVolumeClaim", "Secret", "archive"
NOT_OURS = "pgherd did not create it"


@dataclass(frozen=True)
class DeletionPreview:
    """Objects affected by a deletion, as ``KIND/name``.

    ``goes`` is in deletion order. ``stays`` maps each kept object to the reason, and ``archive`` to the state of the
    backups. ``restorable`` is true if a new cluster can be restored from the archive. ``blocked`` is the delete
    protection that applies. ``unread`` is the error if the volumes could not be listed.
    """

    goes: tuple[str, ...]
    stays: dict[str, str]
    blocked: Blocked | None = None
    unread: str = ""
    restorable: bool = False
    has_data_set_aside: bool = False

    @property
    def data(self) -> str:
        """A sentence that tells the user whether the data is kept."""
        if self.unread:
            return f"Its data may be lost: its volumes cannot be listed ({self.unread})."
        lost, kept = _volumes(self.goes), _volumes(self.stays)
        aside = " The volumes also have data that was set aside, which will be lost." if self.has_data_set_aside else ""
        if lost and self.restorable:
            return f"{lost} with its data will be deleted. A new cluster can be restored from the archive.{aside}"
        if lost:
            return f"The data on {lost} will be lost.{aside}"
        return f"Its data is kept on {kept}." if kept else "It has no volumes."


def deletion_preview(observed: Observed, config: OperatorConfiguration, now: datetime) -> DeletionPreview:
    """Preview a deletion that a person confirms. ``now`` is in UTC; delete protection may require the current date."""
    if (resource := observed.resource) is not None:
        annotations = {**resource.metadata.annotations, DELETION_CONFIRMED: resource.metadata.uid}
        metadata = structs.replace(resource.metadata, annotations=annotations)
        observed = replace(observed, resource=structs.replace(resource, metadata=metadata))
    goes = {
        f"{kind}/{view.metadata.name}": None
        for group in groups(observed, config)
        for kind, view in members_of(group, observed, config)
    }
    goes |= {f"{CLAIM}/{name}": None for name, claim in observed.all_claims.items() if claim.metadata.deleting}
    options = config.kubernetes
    reasons = {
        CLAIM: NOT_OURS if options.enable_persistent_volume_claim_deletion else "volumes are kept by the configuration",
        SECRET: NOT_OURS if options.enable_secrets_deletion else "Secrets are kept by the configuration",
    }
    stays = {
        f"{kind}/{view.metadata.name}": (kind == SECRET and stays_because(view, observed, config)) or reason
        for kind, reason in reasons.items()
        for view in observed.children.get(kind, {}).values()
        if f"{kind}/{view.metadata.name}" not in goes
    }
    backups = observed.resource.condition(ConditionType.BACKED_UP) if observed.resource else None
    if backups is not None and backups.get("reason") != Reason.NO_ARCHIVE:
        stays[ARCHIVE] = str(backups.get("message", ""))
    blocked = protection(observed, config, now.date().isoformat())
    restorable = backups is not None and is_restorable(backups)
    is_set_aside = any(map(stored_copies, observed.claims.values()))
    return DeletionPreview(tuple(goes), stays, blocked, observed.unread.get(CLAIM, ""), restorable, is_set_aside)


def _volumes(names: Iterable[str]) -> str:
    """``2 volumes``; empty for none."""
    count = sum(name.startswith(f"{CLAIM}/") for name in names)
    return f"{count} volume{'s' if count > 1 else ''}" if count else ""
