"""Executes the step that modifies a volume through the provider's API.

It never waits; a later step checks the progress. It reads the volume first, so repeating it after a crash sends no
duplicate request.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Protocol

from pgherd.act.ebs import EbsVolume, NotYet
from pgherd.errors import CloudError, Forbidden
from pgherd.facts.objects.config_and_storage import PersistentVolume
from pgherd.facts.volumes.volume_layout import VolumeLayout
from pgherd.kube.client import Kube
from pgherd.kube.execute import Command, execute
from pgherd.kube.resources import CLAIMS, PERSISTENT_VOLUMES, PODS
from pgherd.plan.volumes.provider import LATER, AdjustVolume, VolumeSpec
from pgjobs.keys import VOLUME_ADJUSTED, VOLUME_ASKED

GROW = f"""
set -e
set -- $(df -T "${{1:-{VolumeLayout.MOUNT}}}" | tail -n 1)
case $2 in
ext2 | ext3 | ext4) resize2fs "$1" ;;
*) echo "a file system of the kind $2 is not grown by resize2fs" >&2; exit 1 ;;
esac
"""


class Volumes(Protocol):
    """The interface of a volume provider. Both calls block and raise CloudError."""

    def describe(self, volume: str) -> EbsVolume: ...

    def modify(self, volume: str, changes: Mapping[str, int | str]) -> None: ...


async def adjust(kube: Kube, step: AdjustVolume, provider: Volumes) -> None:
    """Start or finish the modification. Raises CloudError if the volume is not on EBS or AWS refuses."""
    volume = await _volume(kube, step.volume)
    present = await asyncio.to_thread(provider.describe, volume.ebs_id)
    later = present.is_optimizing
    if (changes := differences(step.desired, present)) and not (present.is_changing or later):
        try:
            await asyncio.to_thread(provider.modify, volume.ebs_id, changes)
        except NotYet:
            later = True
        present = await asyncio.to_thread(provider.describe, volume.ebs_id)
    if present.is_changing or differences(step.desired, present):
        asked = datetime.now(UTC).isoformat(timespec="seconds")
        marks: dict[str, str | None] = {VOLUME_ASKED: f"{asked} {LATER}" if later else asked}
    else:
        if step.pod:
            await _grow_file_system(kube, step)
            capacity = {"spec": {"capacity": {"storage": f"{present.size}Gi"}}}
            await kube.patch(PERSISTENT_VOLUMES.at("", volume.metadata.name), capacity)
        marks = {VOLUME_ASKED: None, VOLUME_ADJUSTED: str(step.desired)}
    await kube.patch(CLAIMS.at(step.namespace, step.claim), {"metadata": {"uid": step.uid, "annotations": marks}})


def differences(desired: VolumeSpec, present: EbsVolume) -> dict[str, int | str]:
    """Return the required changes as EC2 parameters. A volume never shrinks."""
    changes: dict[str, int | str] = {}
    if desired.size > present.size:
        changes["Size"] = desired.size
    if desired.type and desired.type != present.type:
        changes["VolumeType"] = desired.type
    if desired.iops and desired.iops != present.iops:
        changes["Iops"] = desired.iops
    if desired.throughput and desired.throughput != present.throughput:
        changes["Throughput"] = desired.throughput
    return changes


async def _volume(kube: Kube, name: str) -> PersistentVolume:
    try:
        volume = await kube.get(PERSISTENT_VOLUMES.at("", name))
    except Forbidden as refusal:
        raise Forbidden(
            f"{refusal}; let the operator get persistentvolumes, which takes a ClusterRole, or set storage_resize_mode "
            "to pvc",
            code=refusal.code,
            reason=refusal.reason,
        ) from None
    if not volume.ebs_id:
        raise CloudError(f"PersistentVolume {name} is not an EBS volume; set storage_resize_mode to pvc")
    return volume


async def _grow_file_system(kube: Kube, step: AdjustVolume) -> None:
    command = Command(["sh", "-c", GROW, "sh", step.mount], "postgres", timeout=300)
    done = await execute(kube, PODS.at(step.namespace, step.pod), command)
    if done.exit_code:
        complaint = done.stderr.decode("utf-8", "replace").strip()[-300:]
        raise CloudError(
            f"the volume of Pod {step.namespace}/{step.pod} has grown, and its file system has not: {complaint}; set "
            "spilo_privileged, or storage_resize_mode to mixed, where the volume's driver grows it"
        )
