"""Translates Spilo's archive variables into those of ``pgarchive`` and WAL-G (spec instance 1.11).

A pod has up to four archives: its own (variables without a prefix), the copy of that (``COPY_``), the source of a clone
(``CLONE_``), and the source of a standby cluster (``STANDBY_``). Patroni and PostgreSQL must not see these variables,
so each archive gets a directory with one file per variable. ``WALE_…`` applies unless the matching ``WALG_…`` is set.

Differences from Spilo:

* All variables of a store are passed on, not just a selection.
* An archive in the cluster's own bucket needs no separate credentials, so a clone needs only a name.
* Any other archive without credentials uses the pod's workload identity, with its own role if it names one.
* A custom endpoint disables S3 server-side encryption unless it is requested.
* An explicit addressing style takes precedence.
* The operator can set the Azure container.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from pathlib import Path

from pgarchive.codec.key_variables import EARLIER_KEY
from pgarchive.location import ENDPOINTS
from pgarchive.ownership import guard, record
from pgarchive.system.numbers import DEFAULT_SCHEDULE, NUMBERS
from pgherd_instance.config.environment import Environment, is_on
from pgherd_instance.system import whole_files

OWN, COPY, CLONE, STANDBY = "", "COPY_", "CLONE_", "STANDBY_"

_PASSED_ON = re.compile(
    r"(WALG|WALE|PGARCHIVE|AWS|GCS|AZURE|S3|SWIFT|OS|GOOGLE|YC|SSH)_\w+|GPG_KEY_ID|(?i:https?_proxy|no_proxy)|TOTAL_BG_UPLOADED_LIMIT"
)
_BUCKETS = {
    "S3": ("s3", ("WAL_S3_BUCKET",)),
    "GS": ("gs", ("WAL_GS_BUCKET", "WAL_GCS_BUCKET")),
    "SWIFT": ("swift", ("WAL_SWIFT_BUCKET",)),
    "AZ": ("azure", ("WAL_AZ_CONTAINER",)),
}
"""Kind of store → (scheme, variables that name its bucket), in order of precedence."""
_PREFIXES = (*(f"WALG_{kind}_PREFIX" for kind in _BUCKETS), "WALG_FILE_PREFIX")
ON_THIS_MACHINE = "on-this-machine"
"""This bucket name stands for the directory in ``PGHERD_BUCKETS``. A cluster on one machine can thus be archived and
cloned with the same manifests and settings as with an object store."""
BUCKETS_DIRECTORY = "PGHERD_BUCKETS"
ARCHIVED = "PGHERD_ARCHIVE"
"""``false`` disables the cluster's own archive, regardless of other variables."""
SOURCE_NAMESPACE = "PGHERD_SOURCE_NAMESPACE"
"""Set if only a name selects a clone's source: the namespace that the archive's owner must have."""
_UID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
FILES = (
    "WALG_S3_CA_CERT_FILE", "GOOGLE_APPLICATION_CREDENTIALS", "GOOGLE_SERVICE_ACCOUNT", "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "AZURE_FEDERATED_TOKEN_FILE", "WALG_LIBSODIUM_KEY_PATH",
    "WALG_PGP_KEY_PATH",
)  # fmt: skip
"""Variables that contain the path of a file in the pod."""
_JSON = ("GOOGLE_SERVICE_ACCOUNT_KEY",)
_IDENTITY = re.compile(
    r"AWS_(ACCESS_KEY_ID|SECRET_ACCESS_KEY|SESSION_TOKEN|SECURITY_TOKEN|ROLE_\w+|WEB_IDENTITY_\w+|CONTAINER_\w+)"
    r"|AZURE_(STORAGE_ACCESS_KEY|STORAGE_SAS_TOKEN|CLIENT_\w+|TENANT_ID|FEDERATED_TOKEN_FILE|OBJECT_ID)"
    r"|GOOGLE_(APPLICATION_CREDENTIALS|SERVICE_ACCOUNT\w*)"
)
"""Variables with credentials."""
_ROLE = re.compile(r"AWS_ROLE_\w+|AZURE_(CLIENT|TENANT)_ID")
"""Those of them that only name an identity. Without a token, a client would use the node's."""
_ADDRESS = re.compile(r"(AWS|AZURE|GOOGLE|GCS)_\w+|WALG_S3_CA_CERT_FILE|WAL[EG]_S3_ENDPOINT")
"""Variables with a store's address or credentials."""
_OF_THE_DATA = re.compile(
    rf"WALG_(LIBSODIUM|PGP|GPG|COMPRESSION|ZSTD)_\w+|GPG_KEY_ID|{EARLIER_KEY}\w*|WALG_DOWNLOAD_CONCURRENCY"
    r"|(?i:https?_proxy|no_proxy)"
)
"""Variables that apply to the stored bytes or to the whole pod, and so to both stores."""
_WORKLOAD_IDENTITIES = (
    ("AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"),
    ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_FULL_URI"),
    ("AZURE_FEDERATED_TOKEN_FILE", "AZURE_CLIENT_ID", "AZURE_TENANT_ID"),
)
"""Variables with which a cloud gives the pod an identity."""
_TOKEN_SERVICES = ("AWS_ENDPOINT_URL_STS", "AWS_STS_ENDPOINT", "AZURE_AUTHORITY_HOST")
_GOOGLE_FILE = "GOOGLE_APPLICATION_CREDENTIALS"
_DIRECTIONS = "north|south|east|west|central|northeast|northwest|southeast|southwest"
_REGION = re.compile(rf"(?<![a-z0-9])(?:af|ap|ca|cn|eu|eusc-de|il|me|mx|sa|us|us-gov)-(?:{_DIRECTIONS})-\d(?!\d)")


def directory(environment: Environment, archive: str) -> Path:
    """Return the directory with an archive's variables. The names are Spilo's."""
    endings = {
        OWN: "env",
        COPY: "env-copy",
        CLONE: f"env-clone-{environment.variables.get('CLONE_SCOPE', '')}",
        STANDBY: "env-standby",
    }
    return environment.paths.run_dir / "etc/wal-e.d" / endings[archive]


def variables(environment: Environment, archive: str, version: str) -> Mapping[str, str]:
    """Return all variables needed to access the archive; empty if it is not configured.

    ``version`` selects the directory of a major version. It is ignored for a clone, whose source may have any version
    unless ``CLONE_PGVERSION`` is set.
    """
    if archive == OWN and not is_on(environment.variables.get(ARCHIVED, "true")):
        return {}
    if archive == COPY:
        return _of_copy(environment, version)
    if archive == CLONE and (source := _of_cloned_copy(environment)):
        return source
    own, given = (_given(environment.variables, which) for which in (OWN, archive))
    if archive != OWN and given.get("AZURE_STORAGE_ACCOUNT", "") == own.get("AZURE_STORAGE_ACCOUNT"):
        # The operator names only the account of a clone's source.
        given = {"WAL_AZ_CONTAINER": own.get("WAL_AZ_CONTAINER", ""), **given}
    location = _location(environment, given, archive, version)
    if not location:
        return {}
    name, prefix = location
    is_by_name = prefix not in given.values() and not given.get("WAL_BUCKET_SCOPE_SUFFIX")
    if archive != OWN and _is_in_own_bucket(environment, prefix, version):
        given = {**_inherited(own, given), **given}
    if archive != OWN:
        given = _with_pod_identity(environment, given)
    # Earlier keys only read, so they suit a source in any place.
    given = {**{key: value for key, value in own.items() if key.startswith(EARLIER_KEY)}, **given}
    found = _passed_on(environment, given, name, prefix)
    if archive == CLONE and is_by_name:
        found[SOURCE_NAMESPACE] = environment.namespace
    if archive == OWN:
        found |= _identity(environment)
        found["BACKUP_SCHEDULE"] = given.get("BACKUP_SCHEDULE") or DEFAULT_SCHEDULE
        found["BACKUP_NUM_TO_RETAIN"] = (
            given.get("BACKUP_NUM_TO_RETAIN") or f"{NUMBERS['BACKUP_NUM_TO_RETAIN'].default}"
        )
    return {**found, "PGPORT": str(environment.port), "WALG_LOG_DESTINATION": "stderr"}


def _passed_on(environment: Environment, given: Mapping[str, str], name: str, prefix: str) -> dict[str, str]:
    found = {key: value for key, value in given.items() if _PASSED_ON.fullmatch(key) and value}
    found = {key: value for key, value in found.items() if not key.endswith("_PREFIX")} | {name: prefix}
    found |= {file: str(environment.paths.real(found[file])) for file in FILES if found.get(file, "").startswith("/")}
    return found | dict(_s3(found, prefix) if name == "WALG_S3_PREFIX" else {})


def _of_copy(environment: Environment, version: str) -> Mapping[str, str]:
    """Return the variables of the copy. Its path always has the cluster's name and uid, and the version."""
    given, own = _given(environment.variables, COPY), _given(environment.variables, OWN)
    buckets = ((kind, scheme, given[name]) for kind, (scheme, (name, *_)) in _BUCKETS.items() if given.get(name))
    kind, scheme, bucket = next(buckets, ("", "", ""))
    suffix = given.get("WAL_BUCKET_SCOPE_SUFFIX", "")
    if not (bucket and uid_in(suffix) and (first := variables(environment, OWN, version))):
        return {}
    name, root = f"WALG_{kind}_PREFIX", f"{scheme}://{bucket}"
    if bucket.partition("/")[0] == ON_THIS_MACHINE and (folder := environment.variables.get(BUCKETS_DIRECTORY)):
        name, root = "WALG_FILE_PREFIX", folder + bucket.removeprefix(ON_THIS_MACHINE)
    given = _with_pod_identity(environment, {**given, **_of_the_data(own)})
    if name == "WALG_S3_PREFIX" and own.get("WALG_S3_SSE") == first.get("WALG_S3_SSE") == "AES256":
        # A store with an endpoint encrypts only on request. Google and Azure always do.
        given = {"WALG_S3_SSE": "AES256", **given}
    found = _passed_on(environment, given, name, f"{root}/spilo/{environment.scope}{suffix}/wal/{version}")
    found |= {record.CLUSTER: first[record.CLUSTER], record.UID: uid_in(suffix)}
    found["BACKUP_NUM_TO_RETAIN"] = given.get("BACKUP_NUM_TO_RETAIN") or first["BACKUP_NUM_TO_RETAIN"]
    return found | {key: first[key] for key in ("PGARCHIVE_EXPIRE_EARLIER_VERSIONS",) if key in first}


def _of_cloned_copy(environment: Environment) -> Mapping[str, str]:
    """Return the variables of a clone whose source is a copy. ``CLONE_COPY_…`` replace all other ``CLONE_…``."""
    given, own = _given(environment.variables, CLONE + COPY), _given(environment.variables, OWN)
    name = next((name for name in _PREFIXES if given.get(name)), "")
    given = _with_pod_identity(environment, {**_of_the_data(own), **given})
    return _passed_on(environment, given, name, given[name]) if name else {}


def _of_the_data(own: Mapping[str, str]) -> Mapping[str, str]:
    return {name: value for name, value in own.items() if _OF_THE_DATA.fullmatch(name)}


def _with_pod_identity(environment: Environment, given: Mapping[str, str]) -> Mapping[str, str]:
    """Add the pod's workload identity to another archive's variables, unless they have credentials of their own.

    A role among them replaces the pod's, and uses the pod's token. No secret of the cluster's own store is added.
    """
    if any(_IDENTITY.fullmatch(name) and not _ROLE.fullmatch(name) and value for name, value in given.items()):
        return given
    pod = environment.variables
    usable = (names for names in _WORKLOAD_IDENTITIES if all(given.get(name) or pod.get(name) for name in names))
    shared = [name for names in usable for name in names]
    shared += _TOKEN_SERVICES if shared else ()
    if pod.get(_GOOGLE_FILE) and _is_federation(environment.paths.real(pod[_GOOGLE_FILE])):
        shared.append(_GOOGLE_FILE)
    return {**given, **{name: pod[name] for name in shared if pod.get(name) and not given.get(name)}}


def _is_federation(file: Path) -> bool:
    """True if Google's file of credentials only says how to exchange the pod's token. Other kinds contain a key."""
    try:
        return bool(json.loads(file.read_text())["type"] == "external_account")
    except (OSError, ValueError, KeyError, TypeError):
        return False


def cluster(environment: Environment) -> record.Cluster:
    """Return this pod's cluster. Its uid is known if the operator has put it into the archive's path."""
    uid = uid_in(environment.variables.get("WAL_BUCKET_SCOPE_SUFFIX", ""))
    return record.Cluster(environment.namespace, environment.scope, uid)


def uid_in(suffix: str) -> str:
    """Return the uid that this suffix of a path consists of, or ''."""
    return suffix.strip("/") if _UID.fullmatch(suffix.strip("/")) else ""


def _identity(environment: Environment) -> dict[str, str]:
    """Return the variables with which ``pgarchive`` checks the archive's owner."""
    own = cluster(environment)
    return {
        record.CLUSTER: str(own),
        guard.DATA: str(environment.paths.data),
        **({record.UID: own.uid} if own.uid else {}),
    }


def has_directory(variables: Mapping[str, str]) -> bool:
    """Return False if the archive is on a file system and the cluster never had this major version.

    Object stores have no directories, so the result is True. It is also True if the parent directory is missing: the
    volume may not be mounted, and opening the archive reports that.
    """
    directory = Path(variables.get("WALG_FILE_PREFIX", "/"))
    return directory.is_dir() or not directory.parent.is_dir()


def _inherited(own: Mapping[str, str], given: Mapping[str, str]) -> Mapping[str, str]:
    """Return the variables that an archive in the cluster's bucket inherits from the cluster's own archive.

    A different address means a different store, even if the bucket has the same name, so nothing is inherited. Separate
    credentials replace all of the cluster's. The operator sets them for every clone if ``irsa_role_arn`` is set.
    """
    differing = [name for name, value in given.items() if value != own.get(name)]
    if any(_ADDRESS.fullmatch(name) and not _IDENTITY.fullmatch(name) for name in differing):
        return {}
    if any(map(_IDENTITY.fullmatch, differing)):
        return {name: value for name, value in own.items() if not _IDENTITY.fullmatch(name)}
    return own


def _is_in_own_bucket(environment: Environment, prefix: str, version: str) -> bool:
    own = _location(environment, _given(environment.variables, OWN), OWN, version)
    if own is None:
        return False
    # `pgherd restore` gives a copy the directory SOURCE-NAMESPACE-NAME.
    is_copy = own[1].startswith(f"{prefix.rstrip('/')}-")
    return own[1].split("/")[:3] == prefix.split("/")[:3] if "://" in prefix else is_copy


def _given(variables: Mapping[str, str], archive: str) -> Mapping[str, str]:
    """Return one archive's own variables, without the prefix of their names."""
    given = {name.removeprefix(archive): value for name, value in variables.items() if name.startswith(archive)}
    renamed = {name.replace("WALE_", "WALG_", 1): value for name, value in given.items() if name.startswith("WALE_")}
    return {**renamed, **given}


def _location(environment: Environment, given: Mapping[str, str], archive: str, version: str) -> tuple[str, str] | None:
    """Return the name and value of a variable such as ``WALG_S3_PREFIX``. An explicit prefix overrides a bucket."""
    explicit = (name for name in _PREFIXES if given.get(name))
    if archive == CLONE and (name := next(explicit, "")):
        # The operator names its own bucket for every clone, also if the source is in another kind of store.
        return name, given[name]
    for kind, (scheme, buckets) in _BUCKETS.items():
        name = f"WALG_{kind}_PREFIX"
        prefix = given.get(name) or (given.get("WALG_GCS_PREFIX") if kind == "GS" else "")
        if prefix:
            return name, prefix
        bucket = next((given[variable] for variable in buckets if given.get(variable)), "")
        scope = environment.scope if archive == OWN else given.get("SCOPE", "")
        if bucket and scope:
            suffix = given.get("WAL_BUCKET_SCOPE_SUFFIX", "")
            path = f"spilo/{_scope_prefix(environment, given, archive)}{scope}{suffix}/wal"
            version = given.get("PGVERSION", "") if archive == CLONE else version
            if bucket == ON_THIS_MACHINE and environment.variables.get(BUCKETS_DIRECTORY):
                return "WALG_FILE_PREFIX", f"{environment.variables[BUCKETS_DIRECTORY]}/{path}/{version}"
            return name, f"{scheme}://{bucket}/{path}/{version}"
    whole = ("WALG_FILE_PREFIX", "WALG_SSH_PREFIX")
    return next(((name, given[name]) for name in whole if given.get(name)), None)


def _scope_prefix(environment: Environment, given: Mapping[str, str], archive: str) -> str:
    namespace = environment.namespace if archive == OWN else ""
    return given.get("WAL_BUCKET_SCOPE_PREFIX", f"{namespace}-" if namespace not in ("", "default") else "")


def _s3(found: Mapping[str, str], prefix: str) -> Mapping[str, str]:
    """Return the variables that Spilo derives for S3 and compatible stores."""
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
    """Write one file per variable and remove stale files. Only this user can read them, because some contain keys."""
    place.mkdir(mode=0o700, parents=True, exist_ok=True)
    place.chmod(0o700)
    for file in place.iterdir():
        if file.name not in found:
            file.unlink()
    for name, value in found.items():
        # A value must be one line. WAL-G and pgarchive both accept PGP keys with escaped line breaks.
        # In JSON, a line break is a space.
        whole_files.write(place / name, value.strip().replace("\n", " " if name in _JSON else "\\n"), 0o600)
