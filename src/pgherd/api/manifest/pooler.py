"""The connection pooler (spec api 2.5.7, 2.6.6)."""

from __future__ import annotations

import re
from typing import Annotated, Literal

from pydantic import Field

from pgherd.api.base import ApiModel
from pgherd.api.manifest.containers import Resources
from pgherd.api.manifest.embedded import NodeAffinity, Toleration, TopologySpreadConstraint
from pgherd.api.types import Int32, StringMap

_UNQUOTED = re.compile(r"[A-Za-z_][A-Za-z0-9_$]{0,62}")
UNUSABLE_SCHEMA = "PgBouncer's query cannot name this schema, so only the pooler's own role can log in"
SCHEMA_FIX = "use letters, digits and '_', no digit and no pg_ in front"


def lookup_schema(name: str) -> str | None:
    """Fold a schema name as PostgreSQL folds unquoted identifiers. Return None if it is not usable unquoted."""
    return name.lower() if _UNQUOTED.fullmatch(name) and not name.lower().startswith("pg_") else None


class ConnectionPooler(ApiModel):
    """Settings shared by the primary's pooler and the replicas' pooler."""

    docker_image: str | None = Field(default=None, alias="dockerImage")
    """Pooler image."""
    max_db_connections: Int32 | None = Field(default=None, alias="maxDBConnections")
    """Maximum number of connections to each database. Each pooler pod gets an equal share, rounded down. pgherd's
    pooler image applies a new value without new pods. In session mode, a new cluster gets nine tenths of what
    `max_connections` allows, unless the option is changed."""
    mode: Literal["session", "transaction"] | None = None
    """`session` gives each client its own server connection. `transaction` shares them and keeps clients connected in
    a switchover, but ends all session state with each transaction. The default is `session`. A cluster that was
    adopted, or had a pooler under 0.4.0, follows the option `connection_pooler_mode` instead.
    """
    number_of_instances: Annotated[Int32, Field(ge=1)] | None = Field(default=None, alias="numberOfInstances")
    """Pods per pooler."""
    node_affinity: NodeAffinity | None = Field(default=None, alias="nodeAffinity")
    """Node affinity of pooler pods, instead of `spec.nodeAffinity`."""
    parameters: StringMap | None = None
    """Settings of PgBouncer, such as `server_idle_timeout: "60"`. Sizes apply to each process. Those that pgherd needs
    for itself are refused. Needs pgherd's pooler image.
    """
    pod_annotations: StringMap | None = Field(default=None, alias="podAnnotations")
    """Annotations of pooler pods. They override `spec.podAnnotations` per key."""
    pod_labels: StringMap | None = Field(default=None, alias="podLabels")
    """Labels of pooler pods. They cannot replace the operator's."""
    priority_class_name: str | None = Field(default=None, alias="priorityClassName")
    """Priority class of pooler pods, instead of that of the members."""
    resources: Resources | None = None
    """Requests and limits of the pooler container."""
    schema_: str | None = Field(default=None, alias="schema")
    """Schema that receives the lookup function."""
    sidecar: bool | None = None
    """Run PgBouncer as a sidecar in each database pod instead of in separate pods."""
    startup_options: Literal["warn", "refuse"] | None = Field(default=None, alias="startupOptions")
    """Handling of a client's startup option that pooled connections cannot keep, such as `search_path`. `refuse`
    rejects the login, and is the default. `warn` drops and logs it, and is the default of a cluster that was adopted,
    or had a pooler under 0.4.0. Needs pgherd's pooler image.
    """
    tolerations: list[Toleration] | None = None
    """Tolerations of pooler pods, instead of `spec.tolerations`."""
    topology_spread_constraints: list[TopologySpreadConstraint] | None = Field(
        default=None, alias="topologySpreadConstraints"
    )
    """Topology spread constraints of pooler pods. One without a `labelSelector` counts the pods of its pooler."""
    user: str | None = None
    """Database role of the pooler. The superuser, protected and system names are replaced by the configured one."""
