"""Decides whether a cluster without ``spec.backup.recover`` may start empty.

Invariant: it does so only if a person has freed its name, or if each store has answered that it has no archive of it.
"""

from __future__ import annotations

import logging
from dataclasses import replace

from pgherd_instance.config import own_archive
from pgherd_instance.config.configuration import membership
from pgherd_instance.config.environment import Environment
from pgherd_instance.config.machine import Machine
from pgherd_instance.dcs.bootstrap_keys import INITIALIZE
from pgherd_instance.dcs.kubernetes_api import Api, ApiError
from pgjobs.free_name import record_name

logger = logging.getLogger(__name__)


def check(environment: Environment, observed: Machine, major: str) -> Machine:
    """Add whether a bootstrap has to wait. Other operators have no field for the choice, so their pods never wait."""
    api, is_free = Api.of(membership(environment)), False
    try:
        if api is None or not api.is_managed():
            return observed
        if _is_initialized(api):
            # A replica must not wait for the store. The bootstrap asks it, if there ever is one.
            return replace(observed, awaits_choice=True)
        is_free = api.metadata(f"configmaps/{record_name(api.scope)}") is not None
    except ApiError as error:
        logger.warning("cannot tell whether a deletion has freed this name: %s", error)
    # Imported on demand: it loads the clients of the object stores.
    from pgherd_instance.jobs.copy import recover

    own_archive.prepare(environment, major)
    return recover.ask_for_earlier_data(environment, observed, major, is_free=is_free)


def _is_initialized(api: Api) -> bool:
    kind = "endpoints" if api.settings.get("use_endpoints") else "configmaps"
    return bool(((api.metadata(f"{kind}/{api.scope}-config") or {}).get("annotations") or {}).get(INITIALIZE))
