"""Says what differs from its source in a new cluster that starts with existing data."""

from __future__ import annotations

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.facts.observed import Observed
from pgherd.fields import copies
from pgjobs.remote_access import CLEAR_PASSWORDS


def first_data_notes(observed: Observed, manifest: Postgresql, config: OperatorConfiguration) -> tuple[str, ...]:
    """Return one note for a new clone, standby or recovery. A cluster with members or volumes has its data already."""
    if observed.instances or observed.claims:
        return ()
    spec, lost = manifest.spec, (copies.EMPTY_UNLOGGED, copies.NEW_SLOTS, copies.NEW_PASSWORDS)
    is_spilo = copies.is_spilo(spec.docker_image or config.docker_image or "")
    if manifest.is_standby:
        sentences = ["At its promotion, this standby differs from its source.", *lost]
    elif spec.clone is not None and spec.clone.cluster:
        sentences = [f"This clone differs from {spec.clone.cluster}.", *lost]
        sentences.append("Spilo turns nothing off in a copy." if is_spilo else copies.TURNED_OFF)
        if not is_spilo and any(entry.get("name") == CLEAR_PASSWORDS for entry in spec.env or ()):
            sentences.append(copies.NO_OTHER_PASSWORDS)
    elif spec.backup is not None and spec.backup.recover and not is_spilo:
        sentences = ["If an earlier cluster has left an archive, its data is recovered.", *lost]
        sentences.append(copies.DISABLED_SUBSCRIPTIONS)
    else:
        return ()
    return (" ".join(sentences),)
