"""The OperatorHub bundle (format registry+v1), derived from the rendered chart.

OLM deletes a bundle's objects together with the operator. Without their role, database pods lose their primary. So the
objects that database pods need are not in the bundle, and users apply them once.
"""

from __future__ import annotations

import base64
import json
import shutil
from typing import Any

import programs
import yaml

from pgherd.api.crd import crds
from pgherd.api.types import KUBERNETES_VERSIONS
from project import ASSETS, CHART, OUTPUT, ROOT, metadata, read, registry, repository, version

Object = dict[str, Any]
NAME = "pgherd"
VALUES = (
    "configTarget=ConfigMap",
    f"fullnameOverride={NAME}",
    # OLM owns the CRDs, and not all its versions accept a NetworkPolicy.
    "configuration.enable_crd_registration=false",
    "networkPolicy.enabled=false",
)
COPIED_KINDS = ("ConfigMap", "Service", "PodDisruptionBudget")
ANNOTATIONS = {
    "mediatype.v1": "registry+v1",
    "manifests.v1": "manifests/",
    "metadata.v1": "metadata/",
    "package.v1": NAME,
    "channels.v1": "stable",
    "channel.default.v1": "stable",
}
DESCRIPTION = """\
pgherd runs highly available PostgreSQL clusters. It shows what a change will do before you apply it.

Before you create a cluster, apply the role and the PriorityClass of the database pods. They are separate, so that
databases keep running if you remove the operator:

    kubectl apply -f {repository}/releases/download/v{version}/database-pods.yaml

An update of the operator replaces its ConfigMap `pgherd`, and a new database image starts a rolling update. To choose
the time, approve updates manually. To keep your own options, copy the ConfigMap, and set `CONFIG_MAP_NAME` in the
Subscription. On OpenShift, add `pod_ids_from_platform: "true"` to that copy before you create a cluster.
"""


def build() -> None:
    """Write the OperatorHub bundle, as a directory and as an archive."""
    folder = OUTPUT / "bundle" / version()
    shutil.rmtree(folder.parent, ignore_errors=True)
    for name, content in files(registry()).items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(yaml.safe_dump(content, sort_keys=False, allow_unicode=True))
    ASSETS.mkdir(parents=True, exist_ok=True)
    shutil.make_archive(str(ASSETS / f"operatorhub-bundle-{version()}"), "gztar", folder.parent, folder.name)


def files(images: str) -> dict[str, Object]:
    """Return path → content, with the images of this registry."""
    values = [f"--set={value}" for value in (*VALUES, f"image.registry={images}")]
    rendered = read(programs.find("helm"), "template", NAME, CHART, *values)
    own = {one["kind"]: one for one in yaml.safe_load_all(rendered) if one and one["metadata"]["name"] == NAME}
    for one in own.values():
        one["metadata"] = {"name": NAME, "labels": {"app.kubernetes.io/name": NAME}}
    annotations = {f"operators.operatorframework.io.bundle.{key}": value for key, value in ANNOTATIONS.items()}
    return {
        "metadata/annotations.yaml": {"annotations": annotations},
        f"manifests/{NAME}.clusterserviceversion.yaml": _service_version(own),
        **{f"manifests/{crd['metadata']['name']}.crd.yaml": crd for crd in crds()},
        **{f"manifests/{NAME}.{kind.lower()}.yaml": own[kind] for kind in COPIED_KINDS},
    }


def _service_version(own: dict[str, Object]) -> Object:
    operator = own["Deployment"]["spec"]["template"]["spec"]["containers"][0]["image"]
    options = own["ConfigMap"]["data"]
    images = {"operator": operator, "postgres": options["docker_image"], "pooler": options["connection_pooler_image"]}
    icon = base64.b64encode((ROOT / "src/pgherd/ui/static/icon.svg").read_bytes()).decode()
    modes = ("OwnNamespace", "SingleNamespace", "MultiNamespace", "AllNamespaces")
    annotations = {
        "alm-examples": json.dumps([yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())]),
        "capabilities": "Deep Insights",
        "categories": "Database",
        "containerImage": operator,
        "description": metadata()["description"],
        "repository": repository(),
    }
    labels = {f"operatorframework.io/{key}": "supported" for key in ("arch.amd64", "arch.arm64", "os.linux")}
    install = {
        "deployments": [{"name": NAME, "spec": own["Deployment"]["spec"]}],
        "permissions": [{"serviceAccountName": NAME, "rules": own["Role"]["rules"]}],
        "clusterPermissions": [{"serviceAccountName": NAME, "rules": own["ClusterRole"]["rules"]}],
    }
    return {
        "apiVersion": "operators.coreos.com/v1alpha1",
        "kind": "ClusterServiceVersion",
        "metadata": {"name": f"{NAME}.v{version()}", "annotations": annotations, "labels": labels},
        "spec": {
            "displayName": NAME,
            "description": DESCRIPTION.format(repository=repository(), version=version()),
            "version": version(),
            "minKubeVersion": f"{KUBERNETES_VERSIONS[0]}.0",
            "keywords": yaml.safe_load((CHART / "Chart.yaml").read_text())["keywords"],
            "provider": {"name": NAME, "url": repository()},
            "links": [{"name": "Documentation", "url": repository()}],
            "icon": [{"base64data": icon, "mediatype": "image/svg+xml"}],
            "installModes": [{"type": mode, "supported": mode == "AllNamespaces"} for mode in modes],
            "install": {"strategy": "deployment", "spec": install},
            "customresourcedefinitions": {"owned": [_owned(crd) for crd in crds()]},
            "relatedImages": [{"name": name, "image": image} for name, image in images.items()],
        },
    }


def _owned(crd: Object) -> Object:
    kind, (served,) = crd["spec"]["names"]["kind"], crd["spec"]["versions"]
    description = served["schema"]["openAPIV3Schema"].get("description", kind)
    names = {"name": crd["metadata"]["name"], "kind": kind, "displayName": kind}
    return {**names, "version": served["name"], "description": description}
