"""The Kubernetes kinds that pgherd reads or writes, each with the view that it is decoded into.

A :class:`Resource` names a collection of the API, a :class:`Ref` one object in it. Both carry the type of the view, so
``await kube.get(PODS.at(namespace, name))`` is a :class:`~pgherd.facts.objects.pods.Pod`.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Generic, TypeVar

from pgherd.errors import PgherdError
from pgherd.facts.objects import (
    config_and_storage,
    event_streams,
    logins,
    operations,
    pods,
    postgresql,
    services,
    shared_objects,
    teams,
    tenants,
    workloads,
)
from pgherd.facts.objects.view import View

T = TypeVar("T")


@dataclass(frozen=True)
class Resource(Generic[T]):
    """``group`` is empty for the core API; ``view`` is a msgspec Struct, or ``dict`` for whole objects."""

    group: str
    version: str
    plural: str
    kind: str
    view: type[T]
    namespaced: bool = True

    @property
    def api_version(self) -> str:
        """The ``apiVersion`` of a manifest, such as ``apps/v1``."""
        return f"{self.group}/{self.version}" if self.group else self.version

    @property
    def name(self) -> str:
        """Plural with its group, as kubectl takes it: ``statefulsets.apps``."""
        return f"{self.plural}.{self.group}" if self.group else self.plural

    def path(self, namespace: str = "") -> str:
        """Return the collection's path. An empty ``namespace`` means all namespaces."""
        root = f"/apis/{self.group}/{self.version}" if self.group else f"/api/{self.version}"
        scope = f"/namespaces/{namespace}" if namespace and self.namespaced else ""
        return f"{root}{scope}/{self.plural}"

    def at(self, namespace: str, name: str) -> Ref[T]:
        """Return a reference to one object. ``namespace`` is ignored for cluster-scoped kinds."""
        return Ref(self, namespace if self.namespaced else "", name)

    def of(self, manifest: Mapping[str, Any]) -> Ref[T]:
        """The object that a manifest describes."""
        metadata = manifest["metadata"]
        return self.at(metadata.get("namespace", ""), metadata["name"])

    def whole(self) -> Resource[dict[str, Any]]:
        """Return the same collection decoded as complete dicts. Not for use in caches."""
        return replace(self, view=dict)  # type: ignore[arg-type, return-value]

    def __str__(self) -> str:
        return self.name


@dataclass(frozen=True)
class Ref(Generic[T]):
    """The name of one object."""

    resource: Resource[T]
    namespace: str
    name: str

    @property
    def path(self) -> str:
        """Path of the object."""
        return f"{self.resource.path(self.namespace)}/{self.name}"

    def __str__(self) -> str:
        place = f"{self.namespace}/" if self.namespace else ""
        return f"{self.resource.kind} {place}{self.name}"


ACID = "acid.zalan.do"

POSTGRESQLS = Resource(ACID, "v1", "postgresqls", "postgresql", postgresql.PostgresqlResource)
OPERATOR_CONFIGURATIONS = Resource(
    ACID, "v1", "operatorconfigurations", "OperatorConfiguration", shared_objects.CustomObject
)
POSTGRES_TEAMS = Resource(ACID, "v1", "postgresteams", "PostgresTeam", teams.PostgresTeam)

PODS = Resource("", "v1", "pods", "Pod", pods.Pod)
SERVICES = Resource("", "v1", "services", "Service", services.Service)
ENDPOINTS = Resource("", "v1", "endpoints", "Endpoints", services.Endpoints)
ENDPOINT_SLICES = Resource("discovery.k8s.io", "v1", "endpointslices", services.ENDPOINT_SLICE, services.EndpointSlice)
CONFIG_MAPS = Resource("", "v1", "configmaps", "ConfigMap", config_and_storage.ConfigMap)
SECRETS = Resource("", "v1", "secrets", "Secret", config_and_storage.SecretObject)
CLAIMS = Resource("", "v1", "persistentvolumeclaims", "PersistentVolumeClaim", config_and_storage.PersistentVolumeClaim)
PERSISTENT_VOLUMES = Resource(
    "", "v1", "persistentvolumes", "PersistentVolume", config_and_storage.PersistentVolume, namespaced=False
)
STATEFUL_SETS = Resource("apps", "v1", "statefulsets", "StatefulSet", workloads.StatefulSet)
DEPLOYMENTS = Resource("apps", "v1", "deployments", "Deployment", workloads.Deployment)
CRON_JOBS = Resource("batch", "v1", "cronjobs", "CronJob", workloads.CronJob)
JOBS: Resource[dict[str, Any]] = Resource("batch", "v1", "jobs", "Job", dict)
DISRUPTION_BUDGETS = Resource(
    "policy", "v1", "poddisruptionbudgets", "PodDisruptionBudget", workloads.PodDisruptionBudget
)
NETWORK_POLICIES = Resource("networking.k8s.io", "v1", "networkpolicies", "NetworkPolicy", services.NetworkPolicy)
PLUGIN_POLICIES = (
    Resource("cilium.io", "v2", "ciliumnetworkpolicies", "CiliumNetworkPolicy", View),
    Resource(
        "cilium.io", "v2", "ciliumclusterwidenetworkpolicies", "CiliumClusterwideNetworkPolicy", View, namespaced=False
    ),
    Resource("crd.projectcalico.org", "v1", "networkpolicies", "NetworkPolicy", View),
    Resource("crd.projectcalico.org", "v1", "globalnetworkpolicies", "GlobalNetworkPolicy", View, namespaced=False),
)
"""The policies of network plugins. A NetworkPolicy can admit traffic that they would refuse."""

SERVICE_ACCOUNTS = Resource("", "v1", "serviceaccounts", "ServiceAccount", shared_objects.ServiceAccount)
ROLE_BINDINGS = Resource("rbac.authorization.k8s.io", "v1", "rolebindings", "RoleBinding", shared_objects.RoleBinding)
NAMESPACES = Resource("", "v1", "namespaces", "Namespace", shared_objects.Namespace, namespaced=False)
NODES = Resource("", "v1", "nodes", "Node", shared_objects.Node, namespaced=False)
PRIORITY_CLASSES = Resource(
    "scheduling.k8s.io", "v1", "priorityclasses", "PriorityClass", shared_objects.PriorityClass, namespaced=False
)
_BINDING = "ValidatingAdmissionPolicyBinding"
POLICY_BINDINGS = Resource(
    "admissionregistration.k8s.io", "v1", f"{_BINDING.lower()}s", _BINDING, View, namespaced=False
)
LEASES = Resource("coordination.k8s.io", "v1", "leases", "Lease", shared_objects.Lease)
EVENTS = Resource("", "v1", "events", "Event", shared_objects.Event)
CUSTOM_RESOURCE_DEFINITIONS = Resource(
    "apiextensions.k8s.io",
    "v1",
    "customresourcedefinitions",
    "CustomResourceDefinition",
    shared_objects.CustomResourceDefinition,
    namespaced=False,
)

VALIDATING_WEBHOOKS: Resource[dict[str, Any]] = Resource(
    "admissionregistration.k8s.io",
    "v1",
    "validatingwebhookconfigurations",
    "ValidatingWebhookConfiguration",
    dict,
    namespaced=False,
)

LOGIN_REQUESTS = Resource(
    "certificates.k8s.io",
    "v1",
    "certificatesigningrequests",
    "CertificateSigningRequest",
    logins.LoginRequest,
    namespaced=False,
)

EVENT_STREAMS = Resource(
    "zalando.org", "v1", "fabriceventstreams", "FabricEventStream", event_streams.FabricEventStream
)

POSTGRES_OPERATIONS = Resource(
    "pgherd.io", "v1alpha1", "postgresoperations", "PostgresOperation", operations.PostgresOperation
)
POSTGRES_DATABASES = Resource("pgherd.io", "v1alpha1", "postgresdatabases", "PostgresDatabase", tenants.DatabaseRequest)

CHILDREN: tuple[Resource[Any], ...] = (
    PODS,
    SERVICES,
    ENDPOINTS,
    CONFIG_MAPS,
    SECRETS,
    CLAIMS,
    STATEFUL_SETS,
    DEPLOYMENTS,
    CRON_JOBS,
    DISRUPTION_BUDGETS,
)
"""Kinds whose objects belong to one cluster."""

OPTIONAL_CHILDREN: tuple[Resource[Any], ...] = (EVENT_STREAMS, POSTGRES_OPERATIONS)
"""Child kinds whose CRD may not be installed."""

FOLLOWED_ON_REQUEST: tuple[Resource[Any], ...] = (NETWORK_POLICIES,)
"""Child kinds that pgherd manages only if the configuration enables them."""

OPTIONAL: tuple[Resource[Any], ...] = (*OPTIONAL_CHILDREN, POSTGRES_TEAMS, POSTGRES_DATABASES)
"""All kinds whose CRD may not be installed."""

RESOURCES: tuple[Resource[Any], ...] = (
    POSTGRESQLS,
    OPERATOR_CONFIGURATIONS,
    POSTGRES_TEAMS,
    POSTGRES_DATABASES,
    *CHILDREN,
    *OPTIONAL_CHILDREN,
    *FOLLOWED_ON_REQUEST,
    ENDPOINT_SLICES,
    SERVICE_ACCOUNTS,
    ROLE_BINDINGS,
    NAMESPACES,
    NODES,
    LEASES,
    EVENTS,
    LOGIN_REQUESTS,
    CUSTOM_RESOURCE_DEFINITIONS,
)

_BY_KIND = {resource.kind: resource for resource in RESOURCES}


def resource_of(kind: str) -> Resource[Any]:
    """Look up a resource by kind, such as ``StatefulSet``. Raises :class:`PgherdError` for an unknown kind."""
    try:
        return _BY_KIND[kind]
    except KeyError:
        raise PgherdError(f"kind {kind!r} is not one that pgherd handles; it knows {', '.join(_BY_KIND)}") from None
