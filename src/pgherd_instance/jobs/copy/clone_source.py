"""Finds the source of a clone that names neither a uid nor a path, but never in another namespace."""

from __future__ import annotations

import logging
from collections.abc import Mapping

from pgarchive.errors import Refused
from pgarchive.ownership import record
from pgarchive.store import open_store
from pgarchive.succession.namesakes import Namesakes
from pgherd_instance.config.wal_environment import SOURCE_NAMESPACE, has_directory
from pgherd_instance.jobs.copy import predecessor
from pgherd_instance.system.errors import ConfigurationError

logger = logging.getLogger(__name__)


def refuse_other_namespace(variables: Mapping[str, str]) -> None:
    """Raise ConfigurationError if the name leads to another namespace's archive. Raises ArchiveError."""
    namespace, above = variables.get(SOURCE_NAMESPACE), record.without_version(variables)
    if not namespace or not has_directory(above):
        return
    root = open_store(above)
    try:
        stored = record.read(root)
    except Refused:
        stored = None
    if stored is None:
        logger.warning("%s has no recorded owner, so it may have the data of another namespace", root)
    elif stored.owner.namespace != namespace:
        name = next(name for name in above if name.endswith("_PREFIX"))
        setting = "spec.clone.s3_wal_path" if name == "WALG_S3_PREFIX" else f"CLONE_{name} in spec.env"
        problem = f"leads to the archive of {stored.owner}, in another namespace"
        raise ConfigurationError("spec.clone.cluster", problem, f"to restore that data, set {setting} to {root}")


def latest_namesake(variables: Mapping[str, str]) -> Mapping[str, str]:
    """Return the archive with the latest data, if only a name selects the source. Raises ArchiveError."""
    namespace = variables.get(SOURCE_NAMESPACE)
    if not namespace or record.version_in(variables):
        return variables
    namesakes = Namesakes(variables)
    try:
        chosen = predecessor.choose(namesakes.read(namespace), namesakes.uid)
    except Refused as error:
        logger.warning("cannot look for archives with a uid: %s", error)
        return variables
    return namesakes.variables(chosen.uid) if chosen else variables
