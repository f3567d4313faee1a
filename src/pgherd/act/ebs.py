"""Reads and modifies EBS volumes through the EC2 API. All calls block.

``boto3`` is an optional dependency because it takes 30 MB. It finds credentials, the endpoint and certificates in the
standard AWS locations.
"""

from __future__ import annotations

import functools
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from pgherd.errors import CloudError

WORKING, OPTIMIZING = "modifying", "optimizing"
"""States of a modification: not yet effective, and effective but still blocking the next one.

The second can last for hours. AWS allows four modifications in 24 hours.
"""
NOT_YET = frozenset({"IncorrectModificationState", "VolumeModificationRateExceeded"})
"""Error codes after which a modification can be retried later."""


class NotYet(CloudError):
    """AWS cannot accept the modification yet."""


@dataclass(frozen=True)
class EbsVolume:
    """``size`` in GiB, ``throughput`` in MB/s; 0 where the kind of volume has none."""

    size: int
    type: str
    iops: int
    throughput: int
    is_changing: bool
    is_optimizing: bool = False


@dataclass(frozen=True)
class Ebs:
    """The volumes in ``region``, or in the default region if it is empty. All methods raise CloudError."""

    region: str

    def describe(self, volume: str) -> EbsVolume:
        """Return the volume's properties and modification state."""
        with _translate_errors(volume):
            client = _client(self.region)
            [present] = client.describe_volumes(VolumeIds=[volume])["Volumes"]
            changes = _changes(client, volume)
        states = {change.get("ModificationState") for change in changes}
        return EbsVolume(
            size=present["Size"],
            type=present["VolumeType"],
            iops=present.get("Iops", 0),
            throughput=present.get("Throughput", 0),
            is_changing=WORKING in states,
            is_optimizing=OPTIMIZING in states,
        )

    def modify(self, volume: str, changes: Mapping[str, int | str]) -> None:
        """Request ``changes`` to Size, VolumeType, Iops or Throughput. May also raise NotYet."""
        with _translate_errors(volume):
            _client(self.region).modify_volume(VolumeId=volume, **changes)


@functools.cache
def _client(region: str) -> Any:
    """Raises CloudError without boto3, and without a region."""
    try:
        import boto3
    except ImportError:
        raise CloudError(
            "modifying EBS volumes requires boto3; install pgherd[aws], or set storage_resize_mode to pvc"
        ) from None
    if not (region or boto3.session.Session().region_name):
        raise CloudError("the AWS region of the volumes is unknown; set the option aws_region")
    return boto3.client("ec2", region_name=region or None)


@contextmanager
def _translate_errors(volume: str) -> Iterator[None]:
    """Convert boto3 errors to a CloudError that names the volume."""
    try:
        yield
    except CloudError:
        raise
    except Exception as error:
        if type(error).__module__.partition(".")[0] not in ("botocore", "boto3"):
            raise
        code = (getattr(error, "response", None) or {}).get("Error", {}).get("Code")
        kind = NotYet if code in NOT_YET else CloudError
        raise kind(f"AWS, volume {volume}: {' '.join(str(error).split())[:300]}") from None


def _changes(client: Any, volume: str) -> Sequence[Mapping[str, Any]]:
    """List the volume's modifications. AWS reports an error if there are none."""
    try:
        changes: Sequence[Mapping[str, Any]] = client.describe_volumes_modifications(VolumeIds=[volume])[
            "VolumesModifications"
        ]
    except client.exceptions.ClientError as refusal:
        if refusal.response["Error"]["Code"] != "InvalidVolumeModification.NotFound":
            raise
        return ()
    return changes
