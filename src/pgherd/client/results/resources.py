"""Types for the parts of results that are copied from a ``postgresql`` resource. Its definition describes them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated, Literal

from pgherd.client.objects import Object


@dataclass(frozen=True)
class InResource:
    """The keys that lead to a field of the resource. For a list, this means one of its items."""

    keys: tuple[str, ...] = ()


Resource = Annotated[Object, InResource()]
Condition = Annotated[Object, InResource(("status", "conditions"))]
TunedParameter = Annotated[Object, InResource(("status", "tuning"))]
Tenant = Annotated[Object, InResource(("status", "tenants"))]


@dataclass(frozen=True, kw_only=True)
class ResourceList:
    """Several clusters, as kubectl lists them."""

    api_version: Literal["v1"] = "v1"
    kind: Literal["List"] = "List"
    items: tuple[Resource, ...]
