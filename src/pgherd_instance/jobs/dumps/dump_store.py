"""Location and retention of logical backups (spec instance 5.2, 5.3).

Objects have the same names as with the Zalando operator, so existing restore scripts work.
"""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from psycopg.conninfo import make_conninfo

from pgarchive.errors import Missing
from pgarchive.store import Store, open_store
from pgarchive.system.numbers import retention_days
from pgherd_instance.config.wal_environment import FILES
from pgherd_instance.system.errors import ConfigurationError

logger = logging.getLogger(__name__)

"""The maximum length of each unit, so that no dump expires early."""
KEEPALIVES: Mapping[str, Any] = {
    "keepalives_idle": 60,
    "keepalives_interval": 10,
    "keepalives_count": 6,
    "tcp_user_timeout": 120_000,
}
"""Keepalive settings for libpq, in seconds. ``tcp_user_timeout`` is in milliseconds."""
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
"""Prefixes of the stores' own variables for access and object protection."""
_GOOGLE = {"GOOGLE_APPLICATION_CREDENTIALS": "LOGICAL_BACKUP_GOOGLE_APPLICATION_CREDENTIALS"}
_AZURE = {
    "AZURE_STORAGE_ACCOUNT": "LOGICAL_BACKUP_AZURE_STORAGE_ACCOUNT_NAME",
    "AZURE_STORAGE_ACCESS_KEY": "LOGICAL_BACKUP_AZURE_STORAGE_ACCOUNT_KEY",
}


def variables(environment: Mapping[str, str]) -> dict[str, str]:
    """Translate the job's variables into those of ``pgarchive``. Without a bucket, use the node's dump directory.

    :raises ConfigurationError: no location is set, or the provider is unknown.
    """
    cluster = environment["SCOPE"] + environment.get("LOGICAL_BACKUP_S3_BUCKET_SCOPE_SUFFIX", "")
    parts = (environment.get("LOGICAL_BACKUP_S3_BUCKET_PREFIX", "").strip("/"), cluster, "logical_backups")
    path, bucket = "/".join(filter(None, parts)), environment.get("LOGICAL_BACKUP_S3_BUCKET", "")
    container = environment.get("LOGICAL_BACKUP_AZURE_STORAGE_CONTAINER", "")
    if not (bucket or container):
        if directory := environment.get("LOGICAL_BACKUP_FOLDER"):
            return {"WALG_FILE_PREFIX": f"{directory}/{path}"}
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
    # Keys, roles and other settings that the user passes in the stores' own variables.
    own = {name: value for name, value in environment.items() if name.startswith(_STORES)}
    known = {**own, **{name: environment[source] for name, source in names.items() if environment.get(source)}, **place}
    # A pod that runs as a plain process has its files below this root.
    root = environment.get("PGHERD_POD_ROOT", "")
    return known | {name: f"{root}{known[name]}" for name in FILES if known.get(name, "").startswith("/")}


def open_place(environment: Mapping[str, str]) -> Store:
    """Open the store of this cluster's dumps, creating the directory if necessary."""
    place = variables(environment)
    if directory := place.get("WALG_FILE_PREFIX"):
        Path(directory).mkdir(parents=True, exist_ok=True)
    return open_store(place)


def timestamps(store: Store) -> list[int]:
    """Return the Unix start times of all dumps, oldest first. Dumps of the Zalando operator have no manifest."""
    names = [stored.name for stored in store.listing("").objects if stored.name.endswith((MANIFEST, DUMP))]
    return sorted({int(name.partition(".")[0]) for name in names if name.partition(".")[0].isdecimal()})


def remove(store: Store, timestamp: int) -> None:
    """Delete a dump. The manifest goes first, so that leftovers do not count as a dump."""
    store.delete([f"{timestamp}{MANIFEST}"])
    store.delete([f"{timestamp}{DUMP}", *(stored.name for stored in store.tree(str(timestamp)))])


def remove_unfinished(store: Store, timestamp: int) -> None:
    """Delete the leftovers of killed jobs that started more than a day before ``timestamp``."""
    complete = set(timestamps(store))
    for directory in store.listing("").directories:
        name = directory.strip("/")
        if name.isdecimal() and int(name) not in complete and int(name) < timestamp - 86400:
            remove(store, int(name))


def outdated(retention: str, dumps: Sequence[int]) -> list[int]:
    """Return the dumps older than ``retention``, such as ``3 days``. The newest dump is always kept."""
    if not retention:
        return []
    days = retention_days(retention)
    if days is None:
        logger.warning("all dumps are kept: a retention is 1 or more days, weeks, months or years, not %s", retention)
        return []
    oldest = time.time() - days * 86400
    return [timestamp for timestamp in sorted(dumps)[:-1] if timestamp < oldest]


def conninfo(database: str) -> str:
    """Return a connection string, because tools would misread a bare database name that contains ``=``.

    A connection to a vanished server times out after two minutes instead of several hours.
    """
    return str(make_conninfo(dbname=database, **KEEPALIVES))


def read_manifest(store: Store, timestamp: int) -> dict[str, Any]:
    """Return a dump's manifest; empty for a dump of the Zalando operator, which has none. Raises ValueError."""
    try:
        return dict(json.loads(b"".join(store.read(f"{timestamp}{MANIFEST}"))))
    except Missing:
        return {}
