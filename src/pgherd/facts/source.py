"""Observed state of a standby cluster's source."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from pgherd.facts.config_and_storage import SecretObject


@dataclass(frozen=True)
class SourceCluster:
    """A source in this Kubernetes; everything is empty for one elsewhere.

    ``name``: of its Service, with the namespace if that is another. ``address``: of the Service. ``secrets``: role →
    Secret with its password, of a source in the same namespace. ``clone_secret``: name of the Secret with which a clone
    reads its source, where the name template does not give it.
    """

    name: str = ""
    address: str = ""
    secrets: Mapping[str, SecretObject] = field(default_factory=dict, repr=False)
    clone_secret: str = ""


@dataclass(frozen=True)
class SourceServer:
    """State of the source server, compared with the leader of this cluster.

    ``same_data``: both have the same system identifier. ``ahead``: bytes of WAL that the source has and this cluster
    lacks; negative when it is the other way round.

    ``competing_timeline``: both accept writes, and the source's timeline does not descend from this cluster's.
    """

    accepts_writes: bool
    same_data: bool
    ahead: int
    competing_timeline: bool = False
