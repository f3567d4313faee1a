"""Pods and Patroni's members → instances."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from types import MappingProxyType

from pgherd.facts.instances import Instance, is_flagged
from pgherd.facts.members import PatroniCluster
from pgherd.facts.objects.pods import Pod, has_container_error, troubles
from pgherd.facts.unknown import Unknown
from pgjobs.keys import READS, TEMPLATE_DIGEST

POSTGRES = "postgres"


def instances(
    pods: Iterable[Pod],
    patroni: PatroniCluster | Unknown,
    role_label: str,
    lost: Mapping[str, str] = MappingProxyType({}),
) -> tuple[Instance, ...]:
    """Return all database pods by ordinal, each with its Patroni member if known.

    ``lost`` maps each unreachable node to a description of its state.
    """
    pods_by_ordinal = []
    for pod in pods:
        ordinal = pod.metadata.name.rpartition("-")[2]
        if ordinal.isdigit():
            pods_by_ordinal.append(_instance(pod, int(ordinal), patroni, role_label))
    return tuple(seen_on(lost, instance) for instance in sorted(pods_by_ordinal, key=lambda instance: instance.ordinal))


def seen_on(lost: Mapping[str, str], instance: Instance) -> Instance:
    """Mark the instance as lost if its node is unreachable."""
    reason = lost.get(instance.node)
    if reason is None:
        return instance
    return replace(instance, lost=True, trouble="; ".join(filter(None, (instance.trouble, reason))))


def _instance(pod: Pod, ordinal: int, patroni: PatroniCluster | Unknown, role_label: str) -> Instance:
    metadata = pod.metadata
    container = pod.container(POSTGRES)
    return Instance(
        name=metadata.name,
        ordinal=ordinal,
        uid=metadata.uid,
        address=pod.status.pod_ip,
        node=pod.spec.node_name,
        role=metadata.labels.get(role_label, ""),
        reads=metadata.labels.get(READS, ""),
        running=_postgres_runs(pod),
        restarts=container.restart_count if container is not None else 0,
        ready=pod.ready,
        terminating=metadata.deleting,
        flagged=is_flagged(metadata.annotations),
        template=metadata.annotations.get(TEMPLATE_DIGEST, ""),
        images={container.name: container.image for container in (*pod.spec.containers, *pod.spec.init_containers)},
        annotations=metadata.annotations,
        member=patroni.member(metadata.name) if isinstance(patroni, PatroniCluster) else None,
        trouble="; ".join(troubles(pod)),
        has_container_error=has_container_error(pod),
        exit_message=_exit_message(pod),
    )


def _exit_message(pod: Pod) -> str:
    container = pod.container(POSTGRES)
    ended = container.last_state.terminated if container is not None else None
    return " ".join(ended.message.split()) if ended is not None and ended.exit_code else ""


def _postgres_runs(pod: Pod) -> bool:
    container = pod.container(POSTGRES)
    return pod.status.phase == "Running" and container is not None and container.state.running is not None
