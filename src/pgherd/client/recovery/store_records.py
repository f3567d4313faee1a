"""ConfigMaps that remember the stores of deleted clusters.

A cluster with a store of its own is the only object that names it. Without such a record, no command could find its
archive again. The record has no secret: like the manifest, it only names the Secret with the credentials.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import yaml

from pgherd.api.conditions import ConditionType
from pgherd.api.manifest.constants import LOCATION_VARIABLE
from pgherd.client.objects import Object, at_path, conditions_of
from pgherd.client.session import Session
from pgherd.errors import AlreadyExists, Forbidden, ManifestError
from pgherd.kube.client import Kube, Selection
from pgherd.kube.resources import CONFIG_MAPS
from pgjobs.keys import ARCHIVE_OF

KEY = "store.yaml"
ACCESS = ("env", "envFrom", "additionalVolumes", "podAnnotations")
"""Besides ``backup``, the fields that can give a pod the address, the credentials or the key of an archive."""
_KEY = re.compile(r"(AWS|AZURE|GOOGLE)_\w+_(KEY|SECRET|SAS_TOKEN)")
_STORE = ("destination", "endpoint", "region", "storageAccount", "secretName")


@dataclass(frozen=True)
class StoreRecord:
    """``access`` has the fields of a spec with which a pod reaches the store."""

    namespace: str
    name: str
    cluster: str
    uid: str
    access: Mapping[str, Any]


def access_of(spec: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields with which a pod reads the first store."""
    store = {key: value for key, value in (spec.get("backup") or {}).items() if key in _STORE}
    return {key: value for key, value in {**spec, "backup": store}.items() if key in (*ACCESS, "backup") and value}


async def record_store(kube: Kube, cluster: Object) -> str:
    """Write the record if the cluster may have a store of its own. Raises KubernetesError.

    Return why the archive will not be found, or ''.
    """
    spec, metadata = cluster["spec"], cluster["metadata"]
    has_variable = any(LOCATION_VARIABLE.fullmatch(entry["name"]) for entry in spec.get("env") or ())
    is_own = at_path(cluster, ".spec.backup.destination") or has_variable or spec.get("envFrom")
    if not is_own or ConditionType.ARCHIVING not in conditions_of(cluster):
        return ""
    if inline := [one["name"] for one in spec.get("env") or () if one.get("value") and _KEY.fullmatch(one["name"])]:
        return f"spec.env has the value of {inline[0]}, which no record keeps"
    # Imported late: most deletions need no model of the manifest.
    from pgherd.api.manifest.postgresql import parse_postgresql
    from pgherd.desired.archived_manifest import archived_manifest

    try:
        access = access_of(archived_manifest(parse_postgresql(cluster)).manifest["spec"])
    except ManifestError:
        access = access_of({"backup": spec.get("backup")})
    purpose = f"Says where the archive of the deleted cluster {metadata['name']} is, for pgherd backups --deleted."
    data = {"purpose": purpose, "uid": metadata["uid"], KEY: yaml.safe_dump(access)}
    name, labels = f"{metadata['name']}-archive-{metadata['uid'][:8]}", {ARCHIVE_OF: metadata["name"]}
    head = {"name": name, "namespace": metadata["namespace"], "labels": labels}
    try:
        await kube.create(
            CONFIG_MAPS.whole(), {"apiVersion": "v1", "kind": "ConfigMap", "metadata": head, "data": data}
        )
    except AlreadyExists:
        await kube.patch(CONFIG_MAPS.whole().at(metadata["namespace"], name), {"data": data})
    except Forbidden as refusal:
        return f"its store is not recorded: {refusal}"
    return ""


async def store_records(session: Session, name: str, *, everywhere: bool) -> list[StoreRecord]:
    """Return the records for one name, or for all if it is empty."""
    selection = Selection("" if everywhere else session.namespace, f"{ARCHIVE_OF}={name}" if name else ARCHIVE_OF)
    try:
        found = await session.kube.list(CONFIG_MAPS.whole(), selection)
    except Forbidden as refusal:
        session.unread.add("the archives of deleted clusters that had a store of their own", refusal)
        return []
    records = []
    for one in found:
        metadata, data = one["metadata"], one.get("data") or {}
        try:
            access = access_of(yaml.safe_load(data[KEY]))
            cluster = metadata["labels"][ARCHIVE_OF]
            records.append(StoreRecord(metadata["namespace"], metadata["name"], cluster, data["uid"], access))
        except (KeyError, AttributeError, yaml.YAMLError):
            what = f"the store that ConfigMap {metadata['namespace']}/{metadata['name']} names"
            session.unread.add(what, f"it lacks a valid uid or {KEY}")
    return records
