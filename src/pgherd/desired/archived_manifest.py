"""The manifest that a cluster's archive keeps, so that the cluster can be restored after its deletion.

Invariant: it contains no secret. Every reader of the bucket or of Patroni's configuration can see it. Where users
write free text, only values that are known to be harmless stay. References to Secrets stay too.

A withheld value never makes the restored cluster more open: an access rule stays and fails, and a Service whose
annotations are incomplete is not exposed.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from pgdiagnosis.scrubbing import scrub
from pgherd.api.manifest.constants import LOCATION_VARIABLE
from pgherd.api.manifest.postgresql import KIND, Postgresql
from pgherd.facts.objects.tracking import TRACKING
from pgherd.fields.free_text import SETTING_SECTIONS, may_be_secret, without_comment, without_passwords
from pgherd.fields.paths import SENSITIVE, path_of
from pgjobs.keys import CONTROLLER, ROLLOUT_GROUP

SOURCES = {"clone", "standby", "import_", "export"}
"""Sections that connect the cluster to other data. They can have credentials, and a restore must not repeat them."""
LOAD_BALANCERS = tuple(f"enable{role}{kind}LoadBalancer" for role in ("Master", "Replica") for kind in ("", "Pooler"))
_VARIABLE = re.compile(
    rf"(COPY_)?({LOCATION_VARIABLE.pattern}|BACKUP_(SCHEDULE|NUM_TO_RETAIN)|AWS_(ROLE_ARN|S3_FORCE_PATH_STYLE)"
    r"|GOOGLE_APPLICATION_CREDENTIALS|AZURE_(CLIENT|TENANT)_ID|PGARCHIVE_(FULL_VOLUME|TAIL_SECONDS|WITHOUT_KEY)"
    r"|WALG_(\w+_(CONCURRENCY|METHOD|KEY_PATH|TRANSFORM)|DELTA_MAX_STEPS|BACKUP_FROM_REPLICA|DISABLE_S3_SSE"
    r"|S3_(SSE|SSE_KMS_ID|STORAGE_CLASS|CA_CERT_FILE)))|TZ|LANG|LC_[A-Z]+"
)
_ANNOTATION = re.compile(
    r"(service\.(beta\.)?kubernetes\.io|external-dns\.alpha\.kubernetes\.io|networking\.gke\.io|cloud\.google\.com"
    r"|metallb\.(io|universe\.tf)|prometheus\.io|iam\.amazonaws\.com|eks\.amazonaws\.com|azure\.workload\.identity"
    rf"|karpenter\.sh|cluster-autoscaler\.kubernetes\.io)/.+|(sidecar\.istio|linkerd)\.io/inject|{re.escape(CONTROLLER)}"
)
_WITH_QUERY = re.compile(r"prometheus\.io/(param_|path=.*\?)")
"""Matches ``KEY=VALUE`` of an annotation with the query of a scrape, which can have a token."""
_VOLUME_SOURCES = frozenset(
    {"configMap", "downwardAPI", "emptyDir", "hostPath", "image", "nfs", "persistentVolumeClaim", "projected", "secret"}
)
_BY_NAME = ("preparedDatabases", "databaseOptions", "userOptions")
"""Sections whose keys are the names of databases and roles, which may look like fields."""
_WHOLE_ITEMS = ("sidecars", "initContainers", "init_containers", "additionalServices", "additionalVolumes", "env")
"""Lists whose items would do something else without one of their values."""
_RULE_DEPTH = len(("spec", "masking", "DATABASE", "tables", "TABLE", "COLUMN"))

Path = tuple[str | int, ...]


@dataclass(frozen=True)
class ArchivedManifest:
    """``withheld`` has the paths of the values that ``manifest`` lacks, because they may be secrets."""

    manifest: Mapping[str, Any]
    withheld: Sequence[str]

    @property
    def document(self) -> dict[str, Any]:
        return {"manifest": self.manifest, "withheld": list(self.withheld)}


def archived_manifest(postgresql: Postgresql) -> ArchivedManifest:
    """Return the manifest without its secrets, and without what Kubernetes and deployment tools have added."""
    metadata, withheld = postgresql.metadata, list[str]()
    given = {
        "metadata": {
            kind: {key: value for key, value in (entries or {}).items() if _is_declared(key)}
            for kind, entries in (("labels", metadata.labels), ("annotations", metadata.annotations))
        },
        "spec": postgresql.spec.model_dump(mode="json", by_alias=True, exclude_none=True, exclude=SOURCES),
    }
    public = _public(given, (), withheld.append)
    if any(re.match(r"spec\.\w*[sS]erviceAnnotations", path) for path in withheld):
        public["spec"] |= dict.fromkeys(LOAD_BALANCERS, False)
    named = {"name": metadata.name, "namespace": metadata.namespace}
    manifest = {
        "apiVersion": "acid.zalan.do/v1",
        "kind": KIND,
        "metadata": named | {kind: entries for kind, entries in public["metadata"].items() if entries},
        "spec": public["spec"],
    }
    return ArchivedManifest(manifest, withheld)


def _is_declared(key: str) -> bool:
    return key == ROLLOUT_GROUP or not TRACKING.fullmatch(key)


def _public(value: Any, path: Path, withhold: Callable[[str], None]) -> Any:
    """Return a mapping or a list without what may be a secret."""
    kept = {}
    for key, item in value.items() if isinstance(value, Mapping) else enumerate(value):
        place = (*path, key)
        if path == ("spec", "patroni", "pg_hba"):
            kept[key] = without_passwords(item)
            if kept[key] != without_comment(item):
                withhold(f"the password in {path_of(place)}")
        elif _is_secret(place, item):
            withhold(f"{path_of(path)}[{item['name']}]" if _is_named(key, item) else path_of(place))
        else:
            kept[key] = _public(item, place, withhold) if isinstance(item, Mapping | list) else item
    return kept if isinstance(value, Mapping) else list(kept.values())


def _is_named(key: str | int, item: Any) -> bool:
    return isinstance(key, int) and isinstance(item, Mapping) and "name" in item


def _is_secret(path: Path, value: Any) -> bool:
    """True if the value must go as a whole."""
    key, parent = str(path[-1]), str(path[-2]) if len(path) > 1 else ""
    if isinstance(value, Mapping):
        if parent == "env" and value.get("value") and not _VARIABLE.fullmatch(value.get("name", "")):
            return True
        if path[1:2] == ("masking",) and len(path) == _RULE_DEPTH and "sql" in value:
            return True  # it can have a salt, and a column without a rule stops each copy
        if key == "volumeSource" and not value.keys() <= _VOLUME_SOURCES:
            return True
        return (parent in _WHOLE_ITEMS or key == "livenessProbe") and _has_secret(path, value)
    if isinstance(value, list):
        return key in SENSITIVE and key != "env" and bool(value) and parent != "users"
    if not isinstance(value, str):
        return False
    is_annotation = parent.lower().endswith("annotations") and path[1] not in _BY_NAME
    if is_annotation and (not _ANNOTATION.fullmatch(key) or _WITH_QUERY.match(f"{key}={value}")):
        return True
    return may_be_secret(key, value) if _is_setting(path) else scrub(value) != value


def _is_setting(path: Path) -> bool:
    """True for a parameter of the server, of a pooler or of a role, and not for a role that is named ``settings``."""
    return path[-2] in SETTING_SECTIONS and not (len(path) == 4 and path[1] in _BY_NAME)


def _has_secret(path: Path, value: Mapping[str, Any]) -> bool:
    found: list[str] = []
    _public(value, path, found.append)
    return bool(found)
