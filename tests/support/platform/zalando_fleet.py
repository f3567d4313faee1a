"""A cluster on real Kubernetes as the Zalando operator leaves it, with an image that has only Spilo's programs.

The objects are a worked example of the specification. The image has the servers of ours, but not its runtime. Its
``wal-g`` is that of ``pgarchive``, and it cannot upgrade.
"""

from __future__ import annotations

import contextlib
import functools
import hashlib
import json
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from pgherd.cli.helm_values.values import DEFAULTS
from pgherd.kube.resources import resource_of
from tests.pgherd.desired.golden.files import load, objects
from tests.support.host.tools import require
from tests.support.platform.clusters import Cluster
from tests.support.platform.kubernetes_platform import hack, image
from tests.support.platform.platforms import Platform, eventually, platform
from tests.support.servers import spilo
from tests.support.stores.object_stores import BUCKET, S3_KEYS

NAME, MAJOR = "acid-demo", "17"
FILES = [Path(spilo.__file__).with_name(name) for name in ("launch.py", "postgres.sql", "each_database.sql")]
ONLY_SPILOS_PROGRAMS = """
rm -r scripts/* opt/pgherd/lib/python3*/site-packages/pgherd_instance
echo 'raise SystemExit("the fixture cannot upgrade")' >scripts/inplace_upgrade.py
mv usr/lib/locale/locale-archive usr/lib/locale/locale-archive.22
localedef --prefix . --add-to-archive spilo/old-locales/en_US.utf8
mv usr/lib/locale/locale-archive usr/lib/locale/locale-archive.18
ln -s /run/locale-archive usr/lib/locale/locale-archive
ln -s /usr/lib/locale/locale-archive.22 run/locale-archive
cat >launch.sh <<'END'
[ "$USE_OLD_LOCALES" = true ] && release=18 || release=22
ln -sf "/usr/lib/locale/locale-archive.$release" /run/locale-archive
exec /opt/pgherd/bin/python /spilo/launch.py "$@"
END
cd usr/local/bin
rm check-image patronictl pgarchive prove-backup read-archive request-backup
"""
ZALANDOS_DEFAULTS = {
    "kubernetes": {
        **dict.fromkeys(("spilo_runasuser", "spilo_runasgroup", "spilo_fsgroup")),
        "enable_pod_antiaffinity": False,
    },
    "patroni": {"enable_patroni_failsafe_mode": False},
    "postgres_pod_resources": DEFAULTS["configPostgresPodResources"],
}


@functools.cache
def spilo_image() -> str:
    """Return the image's name. It is built and loaded once for each Kubernetes."""
    require("buildah")
    base = _buildah("inspect", "--type=image", "--format={{.FromImageID}}", image("postgres"))
    content = "".join([base, ONLY_SPILOS_PROGRAMS, *(file.read_text() for file in FILES)])
    tag = hashlib.sha256(content.encode()).hexdigest()[:12]
    name, loaded = f"localhost/spilo:{tag}", Path(os.environ["PGHERD_KUBERNETES_HOME"], f"spilo-{tag}")
    if not loaded.exists():
        with tempfile.TemporaryDirectory(dir=loaded.parent) as folder:
            _build(base, f"docker-archive:{folder}/spilo.tar:{name}")
            hack("load", f"{folder}/spilo.tar")
        loaded.touch()
    return name


def _build(base: str, target: str) -> None:
    container = _buildah("from", "--pull-never", base)
    try:
        root = Path(_buildah("mount", container))
        shutil.copytree(spilo.locales(old=True), root / "spilo/old-locales")
        subprocess.run(["sh", "-ec", ONLY_SPILOS_PROGRAMS], cwd=root, check=True)
        for file in FILES:
            shutil.copy(file, root / "spilo")
        _buildah("commit", "--quiet", container, target)
    finally:
        _buildah("rm", container)


def _buildah(*words: str) -> str:
    return subprocess.check_output(["buildah", *words], text=True).strip()


@contextlib.contextmanager
def zalandos_cluster(**variables: str) -> Iterator[tuple[Platform, Cluster]]:
    """Yield two running members with an archive. The operator has not been started."""
    archive = {"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}
    with platform({**ZALANDOS_DEFAULTS, **archive, "docker_image": spilo_image()}) as place:
        manifest = load("a", "input.yaml")
        example = manifest["metadata"]
        manifest["metadata"] = {"name": NAME}
        manifest["spec"] |= {"postgresql": {"version": MAJOR}, "env": _entries(variables)}
        uid = place.api.call("POST", place.resources, manifest)["metadata"]["uid"]
        account = _create_account(place)
        text = json.dumps([*objects("a").values()])
        for child in json.loads(text.replace(example["uid"], uid).replace(example["namespace"], place.api.namespace)):
            if child["kind"] == "StatefulSet":
                _adapt(child["spec"]["template"]["spec"], account, uid, variables)
            _create(place, child)
        cluster = Cluster(place.api, NAME)
        eventually(lambda: len(cluster.pods()) == 2 and cluster.primary() and cluster.replicates(), "Spilo runs")
        place.api.merge(f"{cluster.path}/status", {"status": {"PostgresClusterStatus": "Running"}})
        cluster.wait_routed()
        yield place, cluster


def _create_account(place: Platform) -> str:
    name, group = f"postgres-pod-{place.api.namespace}", "rbac.authorization.k8s.io"
    binding = {
        "roleRef": {"apiGroup": group, "kind": "ClusterRole", "name": name},
        "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": place.api.namespace}],
    }
    _create(place, {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": name}})
    _create(place, {"apiVersion": f"{group}/v1", "kind": "RoleBinding", "metadata": {"name": name}, **binding})
    return name


def _create(place: Platform, child: dict[str, Any]) -> None:
    path = resource_of(child["kind"]).path(place.api.namespace)
    place.api.call("POST", f"{path}?fieldManager=postgres-operator", child)


def _adapt(pod: dict[str, Any], account: str, uid: str, variables: dict[str, str]) -> None:
    """Give the example's pods this platform's account, image, version and archive."""
    (container,) = pod["containers"]
    pod["serviceAccountName"], container["image"] = account, spilo_image()
    next(entry for entry in container["env"] if entry["name"] == "PGVERSION")["value"] = MAJOR
    keys = sorted(["AWS_ENDPOINT", "BACKUP_SCHEDULE", *S3_KEYS])
    container["env"] += [
        *_entries(variables),
        *({"name": key, "valueFrom": {"secretKeyRef": {"name": "archive", "key": key}}} for key in keys),
        *_entries({"WAL_S3_BUCKET": BUCKET, "WAL_BUCKET_SCOPE_SUFFIX": f"/{uid}", "WAL_BUCKET_SCOPE_PREFIX": ""}),
    ]


def _entries(variables: dict[str, str]) -> list[dict[str, str]]:
    return [{"name": name, "value": value} for name, value in variables.items()]
