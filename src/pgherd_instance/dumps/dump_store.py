"""Where the dumps of logical backups go (spec instance 5.2, 5.3): the job's variables → a store of ``pgarchive``.

The names of objects are the contract's, so that what restores the reference's dumps restores ours.
"""

from __future__ import annotations

import logging
import re
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from psycopg.conninfo import make_conninfo

from pgarchive.store import Store, open_store
from pgherd_instance.config.wal_environment import FILES
from pgherd_instance.errors import ConfigurationError

logger = logging.getLogger(__name__)

DAYS = {"day": 1, "week": 7, "month": 31, "year": 366}
"""The longest of each, so that nothing goes too early."""
ALIVE: Mapping[str, Any] = {
    "keepalives_idle": 60,
    "keepalives_interval": 10,
    "keepalives_count": 6,
    "tcp_user_timeout": 120_000,
}
"""libpq's; the last one in milliseconds."""
DUMP = ".sql.gz"
MANIFEST = ".json"
_S3 = {
    "AWS_REGION": "LOGICAL_BACKUP_S3_REGION",
    "AWS_ENDPOINT": "LOGICAL_BACKUP_S3_ENDPOINT",
    "WALG_S3_SSE": "LOGICAL_BACKUP_S3_SSE",
}
_STORES = (
    *("AWS_", "AZURE_", "GOOGLE_", "GCS_", "GCE_METADATA_"),
    *("WALG_S3_CA_CERT_FILE", "WALG_S3_SSE", "WALG_S3_STORAGE_CLASS", "S3_RETENTION_PERIOD"),
)
"""Beginnings of the stores' own variables: access, and protection of the objects."""
_GOOGLE = {"GOOGLE_APPLICATION_CREDENTIALS": "LOGICAL_BACKUP_GOOGLE_APPLICATION_CREDENTIALS"}
_AZURE = {
    "AZURE_STORAGE_ACCOUNT": "LOGICAL_BACKUP_AZURE_STORAGE_ACCOUNT_NAME",
    "AZURE_STORAGE_ACCESS_KEY": "LOGICAL_BACKUP_AZURE_STORAGE_ACCOUNT_KEY",
}


def variables(environment: Mapping[str, str]) -> dict[str, str]:
    """What names the place of this cluster's dumps. Without a bucket it is the folder that the node gives.

    :raises ConfigurationError: no place is named, or a kind of store that there is not.
    """
    cluster = environment["SCOPE"] + environment.get("LOGICAL_BACKUP_S3_BUCKET_SCOPE_SUFFIX", "")
    parts = (environment.get("LOGICAL_BACKUP_S3_BUCKET_PREFIX", "").strip("/"), cluster, "logical_backups")
    path, bucket = "/".join(filter(None, parts)), environment.get("LOGICAL_BACKUP_S3_BUCKET", "")
    container = environment.get("LOGICAL_BACKUP_AZURE_STORAGE_CONTAINER", "")
    if not (bucket or container):
        if folder := environment.get("LOGICAL_BACKUP_FOLDER"):
            return {"WALG_FILE_PREFIX": f"{folder}/{path}"}
        raise ConfigurationError("LOGICAL_BACKUP_S3_BUCKET", "is not set", "name a bucket for the dumps")
    match environment.get("LOGICAL_BACKUP_PROVIDER") or "s3":
        case "s3":
            place, names = {"WALG_S3_PREFIX": f"s3://{bucket}/{path}"}, _S3
        case "gcs":
            place, names = {"WALG_GS_PREFIX": f"gs://{bucket}/{path}"}, _GOOGLE
        case "az":
            inside = f"{bucket}/{path}" if bucket else path
            place, names = {"WALG_AZ_PREFIX": f"azure://{container}/{inside}"}, _AZURE
        case other:
            raise ConfigurationError("LOGICAL_BACKUP_PROVIDER", f"is {other}", "use s3, gcs or az")
    # Keys, roles and whatever else a person gives the job in the stores' own variables.
    own = {name: value for name, value in environment.items() if name.startswith(_STORES)}
    known = {**own, **{name: environment[source] for name, source in names.items() if environment.get(source)}, **place}
    # Below the root of a pod that is a process.
    root = environment.get("PGHERD_POD_ROOT", "")
    return known | {name: f"{root}{known[name]}" for name in FILES if known.get(name, "").startswith("/")}


def open_place(environment: Mapping[str, str]) -> Store:
    """The store of this cluster's dumps; a folder is made where it is missing."""
    place = variables(environment)
    if folder := place.get("WALG_FILE_PREFIX"):
        Path(folder).mkdir(parents=True, exist_ok=True)
    return open_store(place)


def moments(store: Store) -> list[int]:
    """When the dumps that are there were begun, in seconds since 1970, the oldest first. The reference's have no
    description."""
    names = [stored.name for stored in store.folder("").objects if stored.name.endswith((MANIFEST, DUMP))]
    return sorted({int(name.partition(".")[0]) for name in names if name.partition(".")[0].isdecimal()})


def remove(store: Store, moment: int) -> None:
    """The description first, without which the rest is no dump."""
    store.delete([f"{moment}{MANIFEST}"])
    store.delete([f"{moment}{DUMP}", *(stored.name for stored in store.tree(str(moment)))])


def remove_unfinished(store: Store, moment: int) -> None:
    """What a job left that was killed more than a day before ``moment``."""
    complete = set(moments(store))
    for folder in store.folder("").folders:
        name = folder.strip("/")
        if name.isdecimal() and int(name) not in complete and int(name) < moment - 86400:
            remove(store, int(name))


def outdated(retention: str, dumps: Sequence[int]) -> list[int]:
    """Dumps that are older than the retention, as ``3 days``; never the newest one."""
    if not retention:
        return []
    hit = re.fullmatch(r"(\d+) (day|week|month|year)s?", retention.strip())
    if hit is None:
        logger.warning("all dumps are kept: a retention is a number of days, weeks, months or years, not %s", retention)
        return []
    oldest = time.time() - int(hit[1]) * DAYS[hit[2]] * 86400
    return [moment for moment in sorted(dumps)[:-1] if moment < oldest]


def conninfo(database: str) -> str:
    """For programs that would read a name with an equals sign as connection parameters.

    A connection to a server that vanished ends after two minutes. Without that, a dump or a restore waits for hours.
    """
    return str(make_conninfo(dbname=database, **ALIVE))
