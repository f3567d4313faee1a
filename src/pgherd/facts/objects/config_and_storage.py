"""Views of ConfigMaps, Secrets, volumes and claims."""

from __future__ import annotations

import msgspec

from pgherd.facts.objects.view import Part, View
from pgherd.facts.secret import Secret

HISTORY = "recent"
"""Key of ``data`` under which pgherd keeps the newest part of a cluster's history (:mod:`pgherd.history`)."""

EBS_DRIVER = "ebs.csi.aws.com"


class ConfigMap(View, frozen=True, kw_only=True):
    """``v1``: Patroni's state in its annotations, or a user's settings in ``data`` and files in ``binary_data``."""

    data: dict[str, str] = {}
    binary_data: dict[str, str] = {}


class SecretObject(View, frozen=True, kw_only=True):
    """``v1`` Secret. Values are clear text (UTF-8; bytes that are not read as U+FFFD), inside :class:`Secret`."""

    type: str = "Opaque"
    data: dict[str, Secret] = {}
    immutable: bool = False


class PersistentVolumeClaimSpec(Part, frozen=True, kw_only=True):
    """``resources.requests.storage`` is the desired size."""

    resources: dict[str, dict[str, str]] = {}
    storage_class_name: str = ""
    volume_name: str = ""
    data_source: Part | None = None
    data_source_ref: Part | None = None

    @property
    def has_source(self) -> bool:
        """True if the volume is filled from a snapshot or another claim."""
        return self.data_source is not None or self.data_source_ref is not None

    @property
    def storage(self) -> str:
        """Requested size as a quantity."""
        return self.resources.get("requests", {}).get("storage", "")


class PersistentVolumeClaimStatus(Part, frozen=True, kw_only=True):
    """``capacity`` is what the volume has; ``allocated_resource_statuses`` reports the progress of a resize."""

    capacity: dict[str, str] = {}
    allocated_resource_statuses: dict[str, str] = {}


class PersistentVolumeClaim(View, frozen=True, kw_only=True):
    """``v1``."""

    spec: PersistentVolumeClaimSpec = PersistentVolumeClaimSpec()
    status: PersistentVolumeClaimStatus = PersistentVolumeClaimStatus()

    @property
    def capacity(self) -> str:
        """Current size of the volume as a quantity; the desired one while no volume is bound."""
        return self.status.capacity.get("storage") or self.spec.storage

    @property
    def cannot_grow(self) -> bool:
        """True if Kubernetes gave up, for example because a quota refuses the size."""
        return self.status.allocated_resource_statuses.get("storage", "").endswith("Infeasible")


class CsiSource(Part, frozen=True, kw_only=True):
    """``spec.csi`` of a volume."""

    driver: str = ""
    volume_handle: str = ""


class EbsSource(Part, frozen=True, kw_only=True):
    """``spec.awsElasticBlockStore``, the form before there were CSI drivers: ``aws://eu-central-1a/vol-0a``."""

    volume_id: str = msgspec.field(default="", name="volumeID")


class PersistentVolumeSpec(Part, frozen=True, kw_only=True):
    """Volume source. Only AWS sources are decoded."""

    csi: CsiSource = CsiSource()
    aws_elastic_block_store: EbsSource = EbsSource()


class PersistentVolume(View, frozen=True, kw_only=True):
    """``v1``."""

    spec: PersistentVolumeSpec = PersistentVolumeSpec()

    @property
    def ebs_id(self) -> str:
        """The volume's id at AWS, as ``vol-0a1b``; empty for other providers."""
        csi = self.spec.csi
        handle = csi.volume_handle if csi.driver == EBS_DRIVER else self.spec.aws_elastic_block_store.volume_id
        return handle.rpartition("/")[2]
