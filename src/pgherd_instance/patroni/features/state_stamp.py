"""Stamps Patroni's configuration object in Kubernetes, so that a copy of it is recognized (:mod:`pgjobs.admission`).

The leader does this, also if the object was recreated, because the state that it runs with is the cluster's own. With
etcd, :mod:`pgherd_instance.dcs.copies` writes the stamp.
"""

from __future__ import annotations

import logging
from pathlib import Path
from typing import Any

from pgherd_instance.system.volume import VolumeLayout
from pgjobs.admission import is_stamped, stamp

logger = logging.getLogger(__name__)


def renew(ha: Any) -> None:
    """Stamp Patroni's state as an original. Sends no request while the stamp is right, and raises nothing."""
    dcs = ha.dcs
    state = dcs._kinds.get(dcs.config_path) if hasattr(dcs, "_kinds") else None
    if state is None or is_stamped(state.metadata.annotations or {}, state.metadata.uid):
        return
    is_admitted = VolumeLayout(Path(ha.state_handler.data_dir)).owner.exists()
    if is_admitted and ha.is_leader() and not ha.failsafe_is_active():
        try:
            annotations = stamp(state.metadata.namespace, state.metadata.uid)
            dcs.patch_or_create_config(annotations, state.metadata.resource_version, retry=False)
        except Exception as error:
            logger.warning("cannot stamp %s: %s", dcs.config_path, error)
