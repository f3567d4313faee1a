"""Reads the archive with a short-lived pod when no member's container is running.

The pod has a member's image, service account, environment and Secrets. It has no data volume, and none of the labels by
which Services and Patroni find members. The user needs permission to create it. It exits by itself if the command dies.
"""

from __future__ import annotations

import json
import secrets
from collections.abc import Mapping, Sequence
from typing import Any

from pgherd.client.recovery.inherited import untracked
from pgherd.client.session import Session
from pgherd.client.views.members import CONTAINER
from pgherd.client.waiting import attempts
from pgherd.errors import KubernetesError, NotFound, PgherdError
from pgherd.facts.objects.pods import Pod, troubles
from pgherd.kube.client import LogOptions
from pgherd.kube.resources import PODS, POSTGRESQLS, STATEFUL_SETS
from pgjobs import READ_ARCHIVE
from pgjobs.queries import ArchiveEntry

READER = "archive"
"""The name of the container."""
ENDS_WITHIN = 300
"""Timeout in seconds. An archive may contain a million files.

It is fixed, because the pod reports nothing before its answer.
"""
PAUSE = 0.3
_OF_ITS_OWN = frozenset({"emptyDir", "secret", "configMap", "projected"})
"""Volume types that a second pod can mount. They include the archive's credentials."""
_OF_THE_SERVER = frozenset({"SPILO_CONFIGURATION", "PGPASSWORD_SUPERUSER", "PGPASSWORD_STANDBY"})
"""Variables that the archive does not need. Their Secrets are deleted with the cluster."""
_PLACEMENT = ("serviceAccountName", "tolerations", "nodeSelector", "imagePullSecrets", "securityContext")


async def read_archives(
    session: Session, name: str, *, deleted: bool = False, earlier: bool = False, copy: bool = False
) -> Sequence[ArchiveEntry]:
    """The archives of a cluster, the one with the newest data first.

    ``deleted``: those of all clusters that had this name, in the operator's store. ``earlier``: the same, in the
    existing cluster's store. ``copy``: in its second store.
    Raises PgherdError with the reason when they cannot be read.
    """
    members = await _statefulset_spec(session, name, deleted=deleted)
    reader = f"{name[:40]}-archive-{secrets.token_hex(3)}"
    metadata: dict[str, Any] = {"name": reader, "namespace": session.namespace, **pod_metadata(members)}
    if not deleted:
        owner = await session.kube.get(POSTGRESQLS.at(session.namespace, name))
        owned = {"apiVersion": "acid.zalan.do/v1", "kind": POSTGRESQLS.kind, "name": name, "uid": owner.metadata.uid}
        metadata["ownerReferences"] = [owned]
    # A pod has no standard input for a request.
    command = [READ_ARCHIVE, *(["--deleted"] if deleted or earlier else []), *(["--copy"] if copy else [])]
    template = members["template"]["spec"]
    manifest = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod_spec(template, command)}
    await session.kube.create(PODS, manifest)
    try:
        ended = await _ended(session, reader)
        last = await _last_line(session, reader)
    finally:
        await session.kube.delete(PODS.at(session.namespace, reader), grace=0)
    if _exit_code(ended) != 0:
        reason = _error_in(last) or "; ".join(troubles(ended)) or ended.status.message
        raise PgherdError(f"the archive of {name} cannot be read: {reason}")
    archives: list[ArchiveEntry] = json.loads(last)
    return archives


def _error_in(log: str) -> str:
    """Return the message with which the pod's program has failed; empty if it logged none."""
    _, found, message = log.rpartition("ERROR root: ")
    return message.strip() if found else ""


def pod_metadata(members: Mapping[str, Any]) -> dict[str, Any]:
    """Derive the reader's labels and annotations from the StatefulSet's spec. They can select a cloud identity."""
    template, selector = members["template"].get("metadata") or {}, members["selector"]["matchLabels"]
    labels = {key: value for key, value in untracked(template.get("labels")).items() if key not in selector}
    return {"labels": {**labels, "application": "pgherd"}, "annotations": untracked(template.get("annotations"))}


def pod_spec(template: Mapping[str, Any], command: Sequence[str]) -> dict[str, Any]:
    """Derive the reader's pod spec from a member's."""
    member = next(one for one in template["containers"] if one["name"] == CONTAINER)
    volumes = [_optional(volume) for volume in template.get("volumes") or () if _OF_ITS_OWN & volume.keys()]
    mounted = {volume["name"] for volume in volumes}
    kept = ("image", "imagePullPolicy", "envFrom", "securityContext")
    container = {
        **{key: member[key] for key in kept if key in member},
        "name": READER,
        "command": list(command),
        "env": [entry for entry in member.get("env") or () if entry["name"] not in _OF_THE_SERVER],
        "volumeMounts": [mount for mount in member.get("volumeMounts") or () if mount["name"] in mounted],
        "resources": {"requests": {"cpu": "10m", "memory": "100Mi"}, "limits": {"cpu": "1", "memory": "500Mi"}},
    }
    return {
        **{key: template[key] for key in _PLACEMENT if key in template},
        "restartPolicy": "Never",
        "activeDeadlineSeconds": ENDS_WITHIN,
        "terminationGracePeriodSeconds": 1,
        "containers": [container],
        "volumes": volumes,
    }


def _optional(volume: Mapping[str, Any]) -> dict[str, Any]:
    """Mark a volume as optional, because the certificate's Secret is deleted with the cluster."""
    return {
        key: {**value, "optional": True} if key in ("secret", "configMap") else value for key, value in volume.items()
    }


async def _statefulset_spec(session: Session, name: str, *, deleted: bool) -> Mapping[str, Any]:
    """The StatefulSet's spec, or else the one that the operator would generate."""
    if not deleted:
        try:
            statefulset = await session.kube.get(STATEFUL_SETS.whole().at(session.namespace, name))
        except NotFound:
            pass
        else:
            live: Mapping[str, Any] = statefulset["spec"]
            return live
    # Imported late: most commands need neither the configuration nor the planner.
    from pgherd.client.views.preview import Scenario, preview_cluster
    from pgherd.desired.pods.statefulset import desired_statefulset

    scenario = Scenario(manifest=_any_cluster(session.namespace, name) if deleted else None, exact=True)
    context = (await preview_cluster(session, name, "", scenario)).planned.context
    if context is None:
        raise PgherdError(f"the manifest of {name} cannot be used. To fix: pgherd status {name}")
    made: Mapping[str, Any] = desired_statefulset(context)["spec"]
    return made


def _any_cluster(namespace: str, name: str) -> dict[str, Any]:
    """A minimal manifest. The operator's configuration alone determines the archive's location."""
    return {
        "apiVersion": "acid.zalan.do/v1",
        "kind": POSTGRESQLS.kind,
        "metadata": {"name": name, "namespace": namespace},
        "spec": {
            "teamId": name.partition("-")[0],
            "numberOfInstances": 1,
            "volume": {"size": "1Gi"},
            "postgresql": {"version": "18"},
        },
    }


async def _last_line(session: Session, reader: str) -> str:
    """The pod's last log line. Empty if its program did not start."""
    try:
        lines = [line async for line in session.kube.logs(PODS.at(session.namespace, reader), LogOptions(READER))]
    except KubernetesError:
        return ""
    return next((line for line in reversed(lines) if line.strip()), "")


def _exit_code(pod: Pod) -> int | None:
    """The program's exit code, or None before its end. An injected sidecar can keep the pod itself running."""
    status = pod.container(READER)
    return status.state.terminated.exit_code if status and status.state.terminated else None


async def _ended(session: Session, reader: str) -> Pod:
    """Wait for the program to finish. Raises PgherdError if it cannot start or times out."""
    async for _ in attempts(ENDS_WITHIN, PAUSE):
        pod = await session.kube.get(PODS.at(session.namespace, reader))
        if _exit_code(pod) is not None or pod.status.phase == "Failed":
            return pod
        if found := "; ".join(troubles(pod)):
            raise PgherdError(f"the pod that reads the archive does not start: {found}")
    raise PgherdError(f"the archive was not read within {ENDS_WITHIN} s")
