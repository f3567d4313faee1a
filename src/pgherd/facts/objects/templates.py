"""The view of ``status.templates`` of a cluster."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.objects.view import Part, fields


class ListedTemplate(Part, frozen=True, kw_only=True, omit_defaults=True):
    """One entry. The CRD describes its fields. Only the failures are not derived from the server in each round."""

    name: str
    source: str = ""
    refreshed: str = ""
    refreshing: str = ""
    request: str = ""
    size: int = 0
    branches: int = 0
    spares: int = 0
    thin: bool = False
    full_because: str = ""
    waits_for: str = ""
    problem: str = ""
    copy_problem: str = ""
    failures: int = 0
    retry_at: str = ""
    attempt: str = ""
    orphans: tuple[str, ...] = ()

    @property
    def warnings(self) -> tuple[object, ...]:
        """The fields from which a pass derives the cluster's warnings."""
        return self.problem, self.copy_problem, self.orphans, self.thin


def templates_in(status: Mapping[str, Any]) -> tuple[ListedTemplate, ...]:
    """Return the entries of a status; none if they are absent or malformed."""
    try:
        return msgspec.convert(status.get("templates") or (), tuple[ListedTemplate, ...])
    except msgspec.ValidationError:
        return ()


def listed_templates(resource: PostgresqlResource | None) -> tuple[ListedTemplate, ...]:
    if resource is None or b'"templates"' not in bytes(resource.status):
        return ()
    return templates_in(fields(resource.status))
