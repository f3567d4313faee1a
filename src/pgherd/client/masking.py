"""Checks a cluster's masking rules against the catalogs of its primary."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

import msgspec

from pgherd.client.objects import Object
from pgherd.kube import jobs
from pgherd.kube.client import Kube
from pgherd.kube.resources import Ref
from pgjobs.masking.protocol import Masking, Survey

TIMEOUT = 120.0


@dataclass(frozen=True)
class MaskingReview:
    """The check of one database's masking rules."""

    database: str
    obstacles: tuple[str, ...]
    """The reasons why a refresh would stop, each with its fix."""
    draft: dict[str, dict[str, Any]]
    """Proposed rules for the columns without one, by table and column."""
    size: int
    """Bytes of the tables that a copy has rows of, with their indexes."""
    omitted: dict[str, int]
    """The number of objects of each kind that a copy lacks."""
    written: dict[str, Any] = field(repr=False)


def rules_of(cluster: Object, database: str) -> Masking:
    """Return the rules in the manifest. They are empty if it has none for this database."""
    section = (cluster["spec"].get("masking") or {}).get(database) or {}
    return Masking(database=database, tables=section.get("tables") or {})


async def review(kube: Kube, primary: Ref[Any], masking: Masking) -> MaskingReview:
    """Raises PgherdError."""
    found = msgspec.convert(await jobs.submit(kube, primary, masking.as_query(), timeout=TIMEOUT, reads=True), Survey)
    return MaskingReview(masking.database, found.obstacles, found.draft, found.size, found.omitted, masking.tables)
