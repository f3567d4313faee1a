"""Which archive a pod uses: variables of the contract → variables of ``pgarchive`` and WAL-G (spec instance 1.11).

There are up to three archives, told apart by the beginning of the names: the cluster's own (no beginning), the source
of a clone (``CLONE_``), the source of a standby cluster (``STANDBY_``). The variables of each stand in a folder with
one file per variable, because neither Patroni nor PostgreSQL may see them. ``WALE_…`` counts where there is no
``WALG_…`` of the same name.

Deviations from the reference, each from the list of its defects (1.25): every variable of a store is handed on, not a
chosen few (11); an archive in the same bucket as the cluster's own needs no credentials of its own, so that a clone
takes no more than a name; an endpoint of one's own switches the encryption by S3 off unless it is asked for (2); an
explicit way of addressing wins (12); Azure has a container of the operator's (4).
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from pathlib import Path

from pgarchive.location import ENDPOINTS
from pgarchive.numbers import NUMBERS, USUAL_SCHEDULE
from pgherd_instance.config.environment import Environment, is_on

OWN, CLONE, STANDBY = "", "CLONE_", "STANDBY_"

_HANDED_ON = re.compile(
    r"(WALG|WALE|PGARCHIVE|AWS|GCS|AZURE|S3|SWIFT|OS|GOOGLE|YC|SSH)_\w+|GPG_KEY_ID|https?_proxy|no_proxy|TOTAL_BG_UPLOADED_LIMIT"
)
_BUCKETS = {
    "S3": ("s3", ("WAL_S3_BUCKET",)),
    "GS": ("gs", ("WAL_GS_BUCKET", "WAL_GCS_BUCKET")),
    "SWIFT": ("swift", ("WAL_SWIFT_BUCKET",)),
    "AZ": ("azure", ("WAL_AZ_CONTAINER",)),
}
"""Kind of store → (scheme, variables that name its bucket), in the order in which they are looked for."""
ON_THIS_MACHINE = "on-this-machine"
"""A bucket of this name is the folder that the node names in the variable below. So a cluster on one machine is
archived and cloned by the same manifests and settings as with a store."""
FOLDER = "PGHERD_BUCKETS"
ARCHIVED = "PGHERD_ARCHIVE"
"""``false``: this cluster has no archive of its own, whatever other variables name one."""
FILES = (
    "WALG_S3_CA_CERT_FILE", "GOOGLE_APPLICATION_CREDENTIALS", "GOOGLE_SERVICE_ACCOUNT", "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "AZURE_FEDERATED_TOKEN_FILE", "WALG_LIBSODIUM_KEY_PATH",
    "WALG_PGP_KEY_PATH",
)  # fmt: skip
"""Variables that name a file of the pod."""
_IDENTITY = re.compile(
    r"AWS_(ACCESS_KEY_ID|SECRET_ACCESS_KEY|SESSION_TOKEN|SECURITY_TOKEN|ROLE_\w+|WEB_IDENTITY_\w+|CONTAINER_\w+)"
    r"|AZURE_(STORAGE_ACCESS_KEY|STORAGE_SAS_TOKEN|CLIENT_\w+|TENANT_ID|FEDERATED_TOKEN_FILE|OBJECT_ID)"
    r"|GOOGLE_(APPLICATION_CREDENTIALS|SERVICE_ACCOUNT\w*)"
)
"""Variables that say as whom a store is asked."""
_ADDRESS = re.compile(r"(AWS|AZURE|GOOGLE|GCS)_\w+|WALG_S3_CA_CERT_FILE|WAL[EG]_S3_ENDPOINT")
"""Variables that say where a store is, and those above."""
_DIRECTIONS = "north|south|east|west|central|northeast|northwest|southeast|southwest"
_REGION = re.compile(rf"(?<![a-z0-9])(?:af|ap|ca|cn|eu|il|me|mx|sa|us|us-gov)-(?:{_DIRECTIONS})-\d(?!\d)")


def folder(environment: Environment, archive: str) -> Path:
    """Where the variables of an archive stand. The names are the contract's."""
    endings = {
        OWN: "env",
        CLONE: f"env-clone-{environment.variables.get('CLONE_SCOPE', '')}",
        STANDBY: "env-standby",
    }
    return environment.paths.run_dir / "etc/wal-e.d" / endings[archive]


def variables(environment: Environment, archive: str, version: str) -> Mapping[str, str]:
    """All that reaches this archive; empty when there is none.

    ``version``: the major version whose folder it is. A clone's may be in any (``CLONE_PGVERSION`` names it), so it
    has none.
    """
    if archive == OWN and not is_on(environment.variables.get(ARCHIVED, "true")):
        return {}
    own, given = (_given(environment.variables, which) for which in (OWN, archive))
    if archive != OWN and given.get("AZURE_STORAGE_ACCOUNT", "") == own.get("AZURE_STORAGE_ACCOUNT"):
        # The operator names only the account of a clone's source.
        given = {"WAL_AZ_CONTAINER": own.get("WAL_AZ_CONTAINER", ""), **given}
    location = _location(environment, given, archive, version)
    if not location:
        return {}
    name, prefix = location
    if archive != OWN and _is_in_own_bucket(environment, prefix, version):
        given = {**_inherited(own, given), **given}
    found = {key: value for key, value in given.items() if _HANDED_ON.fullmatch(key) and value}
    found = {key: value for key, value in found.items() if not key.endswith("_PREFIX")} | {name: prefix}
    found |= {file: str(environment.paths.real(found[file])) for file in FILES if found.get(file, "").startswith("/")}
    if name == "WALG_S3_PREFIX":
        found |= _s3(found, prefix)
    if archive == OWN:
        found["BACKUP_SCHEDULE"] = given.get("BACKUP_SCHEDULE") or USUAL_SCHEDULE
        found["BACKUP_NUM_TO_RETAIN"] = (
            given.get("BACKUP_NUM_TO_RETAIN") or f"{NUMBERS['BACKUP_NUM_TO_RETAIN'].default}"
        )
    return {**found, "PGPORT": str(environment.port), "WALG_LOG_DESTINATION": "stderr"}


def has_folder(variables: Mapping[str, str]) -> bool:
    """False for the archive of a major version that the cluster never had, where archives are folders.

    An object store has no folders, so nothing has to be there. If even the folder above is missing, its volume may not
    be mounted: whoever opens the archive is told that.
    """
    folder = Path(variables.get("WALG_FILE_PREFIX", "/"))
    return folder.is_dir() or not folder.parent.is_dir()


def _inherited(own: Mapping[str, str], given: Mapping[str, str]) -> Mapping[str, str]:
    """The variables that an archive in the cluster's own bucket takes from the cluster's own archive.

    With another address it is another store, although the buckets have the same name, and takes nothing. An identity of
    its own replaces the cluster's whole identity. The operator gives one to each clone where ``irsa_role_arn`` is set.
    """
    differing = [name for name, value in given.items() if value != own.get(name)]
    if any(_ADDRESS.fullmatch(name) and not _IDENTITY.fullmatch(name) for name in differing):
        return {}
    if any(map(_IDENTITY.fullmatch, differing)):
        return {name: value for name, value in own.items() if not _IDENTITY.fullmatch(name)}
    return own


def _is_in_own_bucket(environment: Environment, prefix: str, version: str) -> bool:
    own = _location(environment, _given(environment.variables, OWN), OWN, version)
    return own is not None and "://" in prefix and own[1].split("/")[:3] == prefix.split("/")[:3]


def _given(variables: Mapping[str, str], archive: str) -> Mapping[str, str]:
    """The variables of one archive, without the beginning of their names. None is inherited."""
    given = {name.removeprefix(archive): value for name, value in variables.items() if name.startswith(archive)}
    renamed = {name.replace("WALE_", "WALG_", 1): value for name, value in given.items() if name.startswith("WALE_")}
    return {**renamed, **given}


def _location(environment: Environment, given: Mapping[str, str], archive: str, version: str) -> tuple[str, str] | None:
    """(variable, value), such as ``WALG_S3_PREFIX``. A whole prefix wins over a bucket."""
    for kind, (scheme, buckets) in _BUCKETS.items():
        name = f"WALG_{kind}_PREFIX"
        prefix = given.get(name) or (given.get("WALG_GCS_PREFIX") if kind == "GS" else "")
        if prefix:
            return name, prefix
        bucket = next((given[variable] for variable in buckets if given.get(variable)), "")
        scope = environment.scope if archive == OWN else given.get("SCOPE", "")
        if bucket and scope:
            path = f"spilo/{_before(environment, given, archive)}{scope}{given.get('WAL_BUCKET_SCOPE_SUFFIX', '')}/wal"
            version = given.get("PGVERSION", "") if archive == CLONE else version
            if bucket == ON_THIS_MACHINE and environment.variables.get(FOLDER):
                return "WALG_FILE_PREFIX", f"{environment.variables[FOLDER]}/{path}/{version}"
            return name, f"{scheme}://{bucket}/{path}/{version}"
    whole = ("WALG_FILE_PREFIX", "WALG_SSH_PREFIX")
    return next(((name, given[name]) for name in whole if given.get(name)), None)


def _before(environment: Environment, given: Mapping[str, str], archive: str) -> str:
    namespace = environment.namespace if archive == OWN else ""
    return given.get("WAL_BUCKET_SCOPE_PREFIX", f"{namespace}-" if namespace not in ("", "default") else "")


def _s3(found: Mapping[str, str], prefix: str) -> Mapping[str, str]:
    """What the reference derives for S3 and its imitations."""
    derived = {}
    endpoint = next((found[name] for name in ENDPOINTS if found.get(name)), "")
    old = found.get("WALG_S3_ENDPOINT", "")
    if endpoint or old:
        scheme, _, address = (endpoint or old).partition("://")
        protocol, _, convention = old.partition("://")[0].partition("+")
        path_style = found.get("AWS_S3_FORCE_PATH_STYLE") or str(convention != "virtualhost").lower()
        derived["AWS_ENDPOINT"] = endpoint or f"{protocol}://{address}"
        derived["AWS_S3_FORCE_PATH_STYLE"] = str(is_on(path_style)).lower()
        derived["WALE_S3_ENDPOINT"] = old or f"{scheme}+{'path' if is_on(path_style) else 'virtualhost'}://{address}"
    elif not found.get("AWS_REGION") and (region := _REGION.search(prefix.split("/")[2])):
        derived["AWS_REGION"] = region[0]
    if not (found.get("AWS_ACCESS_KEY_ID") and found.get("AWS_SECRET_ACCESS_KEY")):
        derived["AWS_INSTANCE_PROFILE"] = "true"
    disabled = found.get("WALG_DISABLE_S3_SSE") or ("true" if derived.get("AWS_ENDPOINT") else "")
    if not is_on(disabled) and not found.get("WALG_S3_SSE"):
        derived["WALG_S3_SSE"] = "aws:kms" if found.get("WALG_S3_SSE_KMS_ID") else "AES256"
    return derived


def write(place: Path, found: Mapping[str, str]) -> None:
    """One file per variable, for this user only: there are keys among them. Files of variables that are gone go,
    too."""
    place.mkdir(mode=0o700, parents=True, exist_ok=True)
    place.chmod(0o700)
    for file in place.iterdir():
        if file.name not in found:
            file.unlink()
    for name, value in found.items():
        aside = place / f".{name}"
        with os.fdopen(os.open(aside, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as stream:
            # A variable is one line. PGP keys have several, and both WAL-G and pgarchive read them in this form, too.
            stream.write(value.strip().replace("\n", "\\n"))
        aside.rename(place / name)
