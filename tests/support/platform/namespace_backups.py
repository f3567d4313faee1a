"""Backs up and restores a namespace as Velero does: all objects, including the pods, and a copy of each volume."""

from __future__ import annotations

import copy
import signal
import subprocess
from collections.abc import Callable, Container, Iterable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from tests.support.host.system_processes import signal_all
from tests.support.kube.api_client import Api, ApiRefusal, eventually

CLAIMS = "persistentvolumeclaims"
KINDS = {
    CLAIMS: "v1",
    "serviceaccounts": "v1",
    "secrets": "v1",
    "configmaps": "v1",
    "pods": "v1",
    "endpoints": "v1",
    "services": "v1",
    "cronjobs": "batch/v1",
    "deployments": "apps/v1",
    "poddisruptionbudgets": "policy/v1",
    "postgresdatabases": "pgherd.io/v1alpha1",
    "postgresoperations": "pgherd.io/v1alpha1",
    "postgresqls": "acid.zalan.do/v1",
    "rolebindings": "rbac.authorization.k8s.io/v1",
    "statefulsets": "apps/v1",
}
"""In the order of a restore."""
BEFORE_THE_RESOURCE = tuple(KINDS)[: list(KINDS).index("postgresqls")]


@dataclass
class NamespaceBackup:
    """``volume`` returns the folder of a bound claim."""

    folder: Path
    volume: Callable[[Any], Path]
    objects: dict[str, list[Any]]

    @classmethod
    def take(
        cls, api: Api, folder: Path, volume: Callable[[Any], Path], pids: Callable[[str], Iterable[int]]
    ) -> NamespaceBackup:
        """Copy one volume after the other, each while its pod is suspended."""
        objects = {}
        for plural, group in KINDS.items():
            listed = api.get(f"{api.root(group)}/{plural}")
            kind = {"apiVersion": group, "kind": listed["kind"].removesuffix("List")}
            objects[plural] = [{**kind, **one} for one in listed["items"]]
        for claim in objects[CLAIMS]:
            name = claim["metadata"]["name"]
            suspended = list(pids(name.partition("-")[2]))
            signal_all(suspended, signal.SIGSTOP)
            try:
                _copy(volume(claim), folder / name)
            finally:
                signal_all(suspended, signal.SIGCONT)
        return cls(folder, volume, objects)

    def restore(self, api: Api, kinds: Container[str] = KINDS, empty: Container[str] = ()) -> None:
        """Create the objects that do not exist. The claims in ``empty`` get no files."""
        for plural in (one for one in KINDS if one in kinds):
            for saved in self.objects[plural]:
                try:
                    api.call("POST", f"{api.root(KINDS[plural])}/{plural}", _as_new(saved, api.namespace))
                except ApiRefusal as refusal:
                    if refusal.code != 409:
                        raise
                    continue
                if plural == CLAIMS and saved["metadata"]["name"] not in empty:
                    self._fill(api, saved["metadata"]["name"])

    def _fill(self, api: Api, name: str) -> None:
        path = f"{api.root()}/{CLAIMS}/{name}"
        eventually(lambda: api.get(path)["spec"].get("volumeName"), f"{name} is bound")
        _copy(self.folder / name, self.volume(api.get(path)))


def create_namespace(api: Api, name: str) -> Api:
    api.call("POST", "/api/v1/namespaces", {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
    return replace(api, namespace=name)


def delete_namespace(api: Api) -> None:
    path = f"/api/v1/namespaces/{api.namespace}"
    api.call("DELETE", path)
    eventually(lambda: api.find(path) is None, f"namespace {api.namespace} is gone")


def _copy(source: Path, target: Path) -> None:
    subprocess.run(["cp", "-aT", source, target], check=True)


def _as_new(saved: Any, namespace: str) -> Any:
    """Keep labels and annotations, and drop what ties the object to its former place."""
    made = copy.deepcopy({key: value for key, value in saved.items() if key != "status"})
    metadata = made["metadata"]
    annotations = {key: text for key, text in metadata.get("annotations", {}).items() if not key.startswith("pv.")}
    made["metadata"] = {"name": metadata["name"], "labels": metadata.get("labels", {}), "annotations": annotations}
    spec = made.get("spec", {})
    for field in ("volumeName", "nodeName", *(() if spec.get("clusterIP") == "None" else ("clusterIP", "clusterIPs"))):
        spec.pop(field, None)
    for subject in made.get("subjects", ()):
        subject["namespace"] = namespace
    return made
