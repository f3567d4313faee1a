"""The data volume and further volumes of database pods (spec api 2.5.2, 2.5.12)."""

from __future__ import annotations

from typing import Annotated

from pydantic import Field

from pgherd.api.base import ApiModel, Nullable
from pgherd.api.manifest.embedded import LabelSelector, VolumeSource
from pgherd.api.types import Int32, Memory


class Volume(ApiModel):
    """Data volume of every database pod, mounted at ``/home/postgres/pgdata``."""

    size: Memory
    """Requested size. A larger value expands the volumes. For a smaller value, `pgherd move` copies the data to new
    volumes. A request that was not fulfilled, for example because of a quota, can be lowered.
    """
    max_size: Memory | None = Field(default=None, alias="maxSize")
    """Limit for automatic growth. When one volume is 80 % full, the volumes of all members grow by a quarter, up to
    this size. If absent, volumes do not grow automatically.
    """
    iops: Annotated[Int32, Field(le=80000)] | None = None
    """EBS iops; only with `storage_resize_mode: mixed`. Values below 3000 are ignored."""
    is_sub_path_expr: bool | None = Field(default=None, alias="isSubPathExpr")
    """True: write `subPath` as subPathExpr."""
    selector: LabelSelector | None = None
    """Label selector for PVs, copied to the PVC template."""
    storage_class: str | None = Field(default=None, alias="storageClass")
    """Storage class of the volume claims. `pgherd move` migrates existing volumes to it."""
    sub_path: str | None = Field(default=None, alias="subPath")
    """subPath of the data mount."""
    throughput: Annotated[Int32, Field(le=2000)] | None = None
    """EBS throughput in MB/s; only with `mixed`. Values below 125 are ignored."""
    type: str | None = None
    """EBS volume type to convert to; only with `storage_resize_mode: mixed`."""


class WalVolume(ApiModel):
    """WAL volume of every database pod, mounted at ``/home/postgres/pgwal``."""

    size: Memory
    """Requested size: at least twice `max_wal_size`, plus `wal_keep_size`. A larger value expands the volumes. For a
    smaller value, `pgherd move` gives each member new volumes.
    """
    max_size: Memory | None = Field(default=None, alias="maxSize")
    """Limit for automatic growth. When one WAL volume is 80 % full, those of all members grow by a quarter, up to this
    size. If absent, they do not grow automatically.
    """
    storage_class: str | None = Field(default=None, alias="storageClass")
    """Storage class of the WAL claims. `pgherd move` migrates existing volumes to it."""


class AdditionalVolume(ApiModel):
    """One extra volume of the database pods."""

    mount_path: str = Field(alias="mountPath")
    """Mount path."""
    name: str
    """Volume name."""
    volume_source: VolumeSource = Field(alias="volumeSource")
    """Any Kubernetes volume source, with keys in any case. The API server does not check it; a malformed one makes
    the whole resource invalid.
    """
    is_sub_path_expr: bool | None = Field(default=None, alias="isSubPathExpr")
    """True: write subPathExpr."""
    sub_path: str | None = Field(default=None, alias="subPath")
    """subPath of the mount."""
    target_containers: Annotated[list[str] | None, Nullable()] = Field(default=None, alias="targetContainers")
    """Containers that get the mount; `all` as the only entry means every container, init containers excepted."""
