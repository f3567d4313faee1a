"""The location of a cluster's archive, and the parts of a copy's manifest that depend on it.

Pure. ``spec.clone.uid`` finds only an archive that the operator's options place. Any variable of the pod can put it
elsewhere, so the pod reports where it is.

Invariant: a copy reads its source's location and archives to another one.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from pgherd.api.manifest.constants import COPY
from pgherd.client.objects import Object
from pgherd.desired.pods.environment import appended, escaped, variable

S3, DIRECTORY = "WALG_S3_PREFIX", "WALG_FILE_PREFIX"
_KINDS = ("S3", "GS", "AZ", "FILE")
_OF_SECOND = f"CLONE_{COPY}"
_OF_CLONE = re.compile(rf"CLONE_WAL[GE]_\w+_PREFIX|{_OF_SECOND}\w+")
SCRIPT = """
cd "$PGHERD_POD_ROOT${RW_DIR:-/run}/etc/wal-e.d/env" || exit 1
for name in WALG_S3_PREFIX WALG_GS_PREFIX WALG_AZ_PREFIX WALG_FILE_PREFIX; do
    test -s $name && echo "used $name=$(cat $name)"
done
env | grep -E '^WAL[GE]_[A-Z0-9]+_PREFIX=.'
exit 0
"""
"""Prints the prefix that a pod of any image uses, and those that it was given."""


@dataclass(frozen=True)
class Location:
    """``variable`` is WAL-G's, such as ``WALG_S3_PREFIX``. A ``fixed`` prefix ignores the cluster's name.

    ``second`` is the location in the second store, if a restore has to read that one.
    """

    variable: str
    prefix: str
    fixed: bool
    second: Location | None = None

    @classmethod
    def of_script(cls, output: str) -> Location | None:
        """Parse the output of ``SCRIPT``."""
        lines = [line.partition("=") for line in output.splitlines()]
        given = {value.strip() for name, _, value in lines if not name.startswith("used ")}
        used = ((name.removeprefix("used "), value) for name, _, value in lines if name.startswith("used "))
        return next((cls(name, value, value in given) for name, value in used), None)

    @classmethod
    def of_manifest(cls, source: Object) -> Location | None:
        """Return the prefix that ``spec.env`` spells out, if any."""
        values = {entry["name"]: entry.get("value") or "" for entry in source["spec"].get("env") or ()}
        found = ((kind, values.get(f"WAL{tool}_{kind}_PREFIX", "")) for kind in _KINDS for tool in "GE")
        return next(
            (cls(f"WALG_{kind}_PREFIX", value, True) for kind, value in found if value and "$" not in value), None
        )

    @property
    def of_all_versions(self) -> str:
        """The prefix without the directory of a major version."""
        return re.sub(r"(?<=/wal)/\d\d$", "", self.prefix.rstrip("/"))

    @property
    def of_copy(self) -> str:
        """A prefix beside this one, as a value for ``spec.env``.

        It is in the same bucket, so the source's address and credentials apply. Kubernetes fills in the copy's
        namespace and name, so the manifest can be applied anywhere.
        """
        is_whole_bucket = self.variable != DIRECTORY and self.of_all_versions.count("/") == 2
        return f"{escaped(self.of_all_versions)}{'/' if is_whole_bucket else '-'}$(POD_NAMESPACE)-$(SCOPE)"


def with_own_archive(spec: Mapping[str, Any], location: Location | None) -> dict[str, Any]:
    """Return the spec of a copy without the source's fixed prefix, and without that of the source's own source."""
    env = [entry for entry in spec.get("env") or () if not _OF_CLONE.fullmatch(entry["name"])]
    if location is not None and location.fixed:
        names = (location.variable, location.variable.replace("WALG", "WALE"))
        env = [entry for entry in env if entry["name"] not in names]
        env.append({"name": location.variable, "value": location.of_copy})
    return {**{key: value for key, value in spec.items() if key != "env"}, **({"env": env} if env else {})}


def second_store_sections(source: Object, timestamp: str, location: Location) -> dict[str, Any]:
    """Like :func:`clone_sections`, for the source's ``spec.backup.copy``, which the new cluster does not inherit."""
    from pgherd.api.manifest.backup import Copy  # a listing of backups needs no models
    from pgherd.desired.pods.archive_environment import access_environment

    store, metadata = Copy.model_validate(source["spec"]["backup"]["copy"]), source["metadata"]
    env = [variable(_OF_SECOND + location.variable, location.of_all_versions), *access_environment(store, _OF_SECOND)]
    env += [variable(f"{_OF_SECOND}AZURE_STORAGE_ACCOUNT", store.storage_account)] if store.storage_account else []
    further = (entry for entry in source["spec"].get("env") or () if entry["name"].startswith(COPY))
    env = appended(env, ({**entry, "name": f"CLONE_{entry['name']}"} for entry in further))
    return {"clone": {"cluster": metadata["name"], "uid": metadata["uid"], "timestamp": timestamp}, "env": env}


def clone_sections(cluster: str, uid: str, timestamp: str, location: Location | None) -> dict[str, Any]:
    """Return ``clone`` for a spec, and ``env`` if ``clone`` has no field for the location."""
    clone = {"cluster": cluster, **({"uid": uid} if uid else {}), "timestamp": timestamp}
    if location is None:
        return {"clone": clone}
    if location.variable == S3:
        return {"clone": {**clone, "s3_wal_path": location.of_all_versions}}
    # Only the operator's options choose a directory by uid. A bucket may also come from a variable.
    is_by_uid = not location.fixed and location.of_all_versions.endswith(f"/spilo/{cluster}/{uid}/wal")
    if location.variable == DIRECTORY and is_by_uid:
        return {"clone": clone}
    return {"clone": clone, "env": [variable(f"CLONE_{location.variable}", location.of_all_versions)]}
