"""Gives the members the manifest that they store in the archive (:data:`pgjobs.member_settings.MANIFEST`).

It is the effective manifest, so a restore does not repeat an edit that was refused.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.archived_manifest import archived_manifest
from pgherd.facts.members import PatroniCluster
from pgherd.facts.reports.archive import archive_of
from pgherd.facts.reports.member_settings import has_earlier_image, knows_settings, present_settings
from pgherd.facts.unknown import Unknown
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import PatchDynamicConfiguration, Step
from pgjobs.member_settings import MANIFEST, SECTION, packed, unpacked

LARGEST = 64 << 10
"""Bytes of the setting. Patroni's configuration is an annotation, and all of an object's share 256 KiB."""


def plan_archived_manifest(cluster: Cluster) -> Iterator[Step]:
    """Patch the setting if the cluster has an archive, and the manifest has changed."""
    patroni, leader = cluster.observed.patroni, cluster.observed.leader
    if not isinstance(patroni, PatroniCluster) or isinstance(patroni.dynamic, Unknown) or not patroni.dynamic:
        return
    if leader is None or not leader.is_healthy or not knows_settings(leader) or has_earlier_image(leader):
        return
    if archive_of(patroni.members) is None:
        return
    document = archived_manifest(cluster.context.postgresql).document
    if len(packed(document)) > LARGEST:
        document = {"problem": "the manifest was too large to be stored"}
    if unpacked(present_settings(patroni.dynamic).get(MANIFEST)) != document:
        yield PatchDynamicConfiguration(
            reason="the archive keeps the manifest for a restore",
            cluster=cluster.observed.key.name,
            patch={"postgresql": {SECTION: {MANIFEST: packed(document)}}},
            addresses=(leader.address,),
        )
