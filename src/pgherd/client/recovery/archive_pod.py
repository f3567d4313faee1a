"""Reads or deletes an archive with a short-lived pod, when no member's container is running.

The pod has a member's image, service account, environment and Secrets. It has no data volume, and none of the labels by
which Services and Patroni find members. The user needs permission to create it. It exits by itself if the command dies.
"""

from __future__ import annotations

import json
import secrets
from collections.abc import Mapping, Sequence
from typing import Any

from pgherd.api.manifest.constants import COPY
from pgherd.client.recovery.inherited import untracked
from pgherd.client.session import Session
from pgherd.client.views.members import CONTAINER
from pgherd.client.waiting import attempts
from pgherd.errors import Forbidden, KubernetesError, PgherdError
from pgherd.facts.objects.pods import Pod, troubles
from pgherd.kube.client import LogOptions
from pgherd.kube.resources import PODS, POSTGRESQLS, STATEFUL_SETS
from pgjobs import READ_ARCHIVE
from pgjobs.queries import ArchiveEntry, ErasedArchive, StoredCluster

READER = "archive"
"""The name of the container."""
ENDS_WITHIN = 300
"""Timeout in seconds. An archive may contain a million files.

It is fixed, because the pod reports nothing before its answer.
"""
ERASED_WITHIN = 3600
"""The same for a deletion, which continues when it is repeated."""
PAUSE = 0.3
_OF_ITS_OWN = frozenset({"emptyDir", "secret", "configMap", "projected"})
"""Volume types that a second pod can mount. They include the archive's credentials."""
_OF_THE_SERVER = frozenset({"SPILO_CONFIGURATION", "PGPASSWORD_SUPERUSER", "PGPASSWORD_STANDBY"})
"""Variables that the archive does not need. Their Secrets are deleted with the cluster."""
_PLACEMENT = ("serviceAccountName", "tolerations", "nodeSelector", "imagePullSecrets", "securityContext")


async def read_archives(
    session: Session, name: str, *, earlier: bool = False, copy: bool = False
) -> Sequence[ArchiveEntry]:
    """The archives of an existing cluster, the one with the newest data first.

    ``earlier``: those of all clusters that had this name, in the same store. ``copy``: in its second store.
    Raises PgherdError with the reason when they cannot be read.
    """
    # A pod has no standard input for a request.
    command = [READ_ARCHIVE, *(["--deleted"] if earlier else []), *(["--copy"] if copy else [])]
    pod = _pod(session.namespace, name, await _statefulset_spec(session, name), command)
    owner = await session.kube.get(POSTGRESQLS.at(session.namespace, name))
    owned = {"apiVersion": "acid.zalan.do/v1", "kind": POSTGRESQLS.kind, "name": name, "uid": owner.metadata.uid}
    pod["metadata"]["ownerReferences"] = [owned]
    archives: list[ArchiveEntry] = await _run(session, pod, f"the archive of {name} cannot be read")
    return archives


async def find_archives(
    session: Session, name: str, existing: Sequence[str], *, everywhere: bool = False, access: Mapping[str, Any] = {}
) -> Sequence[StoredCluster]:
    """Return the whole archives with this name, or with any if it is empty. Raises PgherdError.

    It skips the ``existing`` uids. ``access`` has fields of a spec; without it, the operator's bucket is searched.
    """
    options = [*([] if name else ["--every-name"]), *(["--every-namespace"] if everywhere else [])]
    pod = await _pod_without_cluster(session, name, access, ["--find", *options, "--existing", *existing])
    subject = f"the archives of {name}" if name else "the archives"
    found: list[StoredCluster] = await _run(session, pod, f"{subject} cannot be read")
    return found


async def erase_archive(session: Session, name: str, uid: str, access: Mapping[str, Any]) -> ErasedArchive:
    """Delete an archive, unless its store shows that it is in use. Raises PgherdError."""
    pod = await _pod_without_cluster(session, name, access, [f"--erase={uid}"])
    pod["spec"]["activeDeadlineSeconds"] = ERASED_WITHIN
    erased: ErasedArchive = await _run(session, pod, f"the archive of {name} is not deleted")
    return erased


async def _pod_without_cluster(
    session: Session, name: str, access: Mapping[str, Any], arguments: Sequence[str]
) -> dict[str, Any]:
    """The pod is made for an unused name, so that no existing cluster has a part in it, and then gets ``name``."""
    unused = f"any-{secrets.token_hex(6)}"
    members = await _generated_spec(session, unused, minimal_manifest(session.namespace, unused, access))
    pod = _pod(session.namespace, name or unused, members, [READ_ARCHIVE, *arguments])
    container = pod["spec"]["containers"][0]
    container["env"] = [_for_name(entry, name or unused) for entry in container["env"]]
    return pod


def _for_name(variable: Mapping[str, Any], name: str) -> Mapping[str, Any]:
    """The second store's Secret may have gone with the cluster, which must not keep the pod from the first store."""
    if variable["name"] == "SCOPE":
        return {"name": "SCOPE", "value": name}
    if variable["name"].startswith(COPY) and (secret := variable.get("valueFrom", {}).get("secretKeyRef")):
        return {**variable, "valueFrom": {"secretKeyRef": {**secret, "optional": True}}}
    return variable


def _pod(namespace: str, name: str, members: Mapping[str, Any], command: Sequence[str]) -> dict[str, Any]:
    metadata = {"name": f"{name[:40]}-archive-{secrets.token_hex(3)}", "namespace": namespace, **pod_metadata(members)}
    spec = pod_spec(members["template"]["spec"], command)
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


async def _run(session: Session, pod: Mapping[str, Any], failure: str) -> Any:
    """Return the JSON in the pod's last line. Raises PgherdError, whose message begins with ``failure``."""
    reader = pod["metadata"]["name"]
    try:
        await session.kube.create(PODS, pod)
    except Forbidden as refusal:
        if "looking up service account" not in str(refusal):
            raise
        # A namespace gets the members' account only with its first cluster. Credentials in a Secret need none.
        await session.kube.create(PODS, {**pod, "spec": {**pod["spec"], "serviceAccountName": "default"}})
    try:
        ended = await _ended(session, reader, pod["spec"]["activeDeadlineSeconds"])
        last = await _last_line(session, reader)
    finally:
        await session.kube.delete(PODS.at(session.namespace, reader), grace=0)
    if _exit_code(ended) != 0:
        reason = _error_in(last) or "; ".join(troubles(ended)) or ended.status.message or last
        raise PgherdError(f"{failure}: {reason}")
    return json.loads(last)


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


async def _statefulset_spec(session: Session, name: str) -> Mapping[str, Any]:
    """The StatefulSet's spec, or else the one that the operator would generate."""
    statefulset = await session.kube.find(STATEFUL_SETS.whole().at(session.namespace, name))
    spec: Mapping[str, Any] = statefulset["spec"] if statefulset else await _generated_spec(session, name, None)
    return spec


async def _generated_spec(session: Session, name: str, manifest: Mapping[str, Any] | None) -> Mapping[str, Any]:
    # Imported late: most commands need neither the configuration nor the planner.
    from pgherd.client.views.preview import Scenario, preview_cluster
    from pgherd.desired.pods.statefulset import desired_statefulset

    context = (await preview_cluster(session, name, "", Scenario(manifest=manifest, exact=True))).planned.context
    if context is None and manifest is not None:
        raise PgherdError("the operator would refuse a cluster with this store, so no pod can read it")
    if context is None:
        raise PgherdError(f"the manifest of {name} cannot be used. To fix: pgherd status {name}")
    made: Mapping[str, Any] = desired_statefulset(context)["spec"]
    return made


def minimal_manifest(namespace: str, name: str, fields: Mapping[str, Any]) -> dict[str, Any]:
    """Return the smallest manifest with these fields in its spec."""
    spec = {"numberOfInstances": 1, "volume": {"size": "1Gi"}, "postgresql": {"version": "18"}}
    return {
        "apiVersion": "acid.zalan.do/v1",
        "kind": POSTGRESQLS.kind,
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"teamId": name.partition("-")[0], **spec, **fields},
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


async def _ended(session: Session, reader: str, seconds: int) -> Pod:
    """Wait for the program to finish. Raises PgherdError if it cannot start or times out."""
    async for _ in attempts(seconds, PAUSE):
        pod = await session.kube.get(PODS.at(session.namespace, reader))
        if _exit_code(pod) is not None or pod.status.phase == "Failed":
            return pod
        if found := "; ".join(troubles(pod)):
            raise PgherdError(f"the pod that reads the archive does not start: {found}")
    raise PgherdError(f"the pod that reads the archive has not ended within {seconds} s")
