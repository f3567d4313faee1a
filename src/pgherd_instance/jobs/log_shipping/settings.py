"""Translates Spilo's ``LOG_*`` variables into those of ``pgarchive`` and of the program that ships logs.

Credentials are the pod's ``AWS_*`` variables. Without ``LOG_S3_ENDPOINT``, the store is that of the WAL archive.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping

import yaml

from pgarchive.location import ENDPOINTS
from pgherd_instance.config import wal_environment
from pgherd_instance.config.environment import Environment
from pgherd_instance.system.supervision import LOG_ENVIRONMENT
from pgherd_instance.system.volume import VolumeLayout

SCHEDULE, LOGS, SPOOL, MEMBER = "LOG_SHIP_SCHEDULE", "PGLOG", "LOG_SPOOL", "LOG_MEMBER"
HOURLY, BY_DATE, TAGS, PROBLEM = "LOG_SHIP_HOURLY", "LOG_GROUP_BY_DATE", "LOG_S3_TAGS", "LOG_PROBLEM"
DAILY_SCHEDULE, HOURLY_SCHEDULE = "1 0 * * *", "1 * * * *"
_PASSED_ON = re.compile(r"AWS_\w+|WALG_S3_(CA_CERT_FILE|SSE|SSE_KMS_ID)|WALE_S3_ENDPOINT|(?i:https?_proxy|no_proxy)")


def prepare(environment: Environment) -> dict[str, str]:
    """Write the program's variables, and return the supervisor's. Without a bucket, there are none."""
    if not environment.variables.get("LOG_S3_BUCKET"):
        return {}
    directory = environment.paths.run_dir / "etc/log.d/env"
    wal_environment.write(directory, {name: value for name, value in variables(environment).items() if value})
    return {LOG_ENVIRONMENT: str(directory)}


def variables(environment: Environment) -> dict[str, str]:
    """Return the program's variables. An invalid one becomes :data:`PROBLEM`, because it must not stop the pod."""
    given, paths, hourly = environment.variables, environment.paths, environment.hourly_logs
    return {
        **_store(environment),
        **_tags(given),
        SCHEDULE: HOURLY_SCHEDULE if hourly else given.get(SCHEDULE) or DAILY_SCHEDULE,
        HOURLY: "true" if hourly else "",
        BY_DATE: given.get(BY_DATE, ""),
        LOGS: str(paths.log),
        SPOOL: str(VolumeLayout(paths.data).log_spool),
        MEMBER: environment.name,
    }


def _store(environment: Environment) -> dict[str, str]:
    given, bucket = environment.variables, environment.variables["LOG_S3_BUCKET"]
    default = "" if environment.namespace in ("", "default") else f"{environment.namespace}-"
    prefix, suffix = given.get("LOG_BUCKET_SCOPE_PREFIX", default), given.get("LOG_BUCKET_SCOPE_SUFFIX", "")
    path = f"spilo/{prefix}{environment.scope}{suffix}/log"
    if bucket == wal_environment.ON_THIS_MACHINE and given.get(wal_environment.BUCKETS_DIRECTORY):
        return {"WALG_FILE_PREFIX": f"{given[wal_environment.BUCKETS_DIRECTORY]}/{path}"}
    found = {name: value for name, value in given.items() if _PASSED_ON.fullmatch(name)}
    found.setdefault("WALE_S3_ENDPOINT", given.get("WALG_S3_ENDPOINT", ""))
    if endpoint := given.get("LOG_S3_ENDPOINT"):
        found |= dict.fromkeys((*ENDPOINTS, "WALE_S3_ENDPOINT"), "") | {"AWS_ENDPOINT": endpoint}
    if region := given.get("LOG_AWS_REGION"):
        found["AWS_REGION"] = region
    files = {name: str(environment.paths.real(found[name])) for name in wal_environment.FILES if found.get(name)}
    return {**found, **files, "WALG_S3_PREFIX": f"s3://{bucket}/{path}"}


def _tags(given: Mapping[str, str]) -> dict[str, str]:
    """Resolve the map from tags to the names of variables. YAML also accepts the single quotes that Spilo allows."""
    try:
        names = yaml.safe_load(given.get(TAGS) or "{}")
    except yaml.YAMLError:
        names = None
    if not isinstance(names, dict) or not all(isinstance(name, str) for name in names.values()):
        return {PROBLEM: f'{TAGS} is invalid, so objects get no tags. To fix: write it as {{"cluster": "SCOPE"}}'}
    tags = {TAGS: json.dumps({str(tag): given[name] for tag, name in names.items() if name in given})}
    if unset := [str(tag) for tag, name in names.items() if name not in given]:
        return {**tags, PROBLEM: f"{TAGS}: tag {', '.join(unset)} is left out. To fix: name a variable that is set"}
    return tags
