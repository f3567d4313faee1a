"""Clusters of the Zalando operator from ``golden/takeover``, and edits of their live objects."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any

import yaml

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql, parse_postgresql
from pgherd.desired.children import desired_children
from pgherd.facts.key import Key
from pgherd.facts.named_objects import NamedObjects
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.objects.view import View
from pgherd.facts.observed import Observed
from pgherd.observe.instances import instances
from pgherd.observe.patroni_state import read_patroni_state
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Plan
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import Adopt
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.desired.golden.files import BEYOND, ROOT, identity, load
from tests.pgherd.plan.worlds import NOW, applied, checked, context, decoded

Objects = dict[str, dict[str, Any]]
Edit = Callable[[Objects], None]


@dataclass
class ZalandoCluster:
    """A cluster of the Zalando operator. ``spec`` and ``options`` change the desired state, ``edit`` the live one."""

    example: str = "a"
    spec: dict[str, Any] = field(default_factory=dict)
    options: dict[str, Any] = field(default_factory=dict)
    edit: Edit = lambda live: None
    pods: dict[str, str] = field(default_factory=dict)
    check_passed: bool = True

    @property
    def planned(self) -> Cluster:
        resource = load(self.example, "input.yaml")
        resource["spec"] |= self.spec
        live = stored(self.example)
        self.edit(live)
        options = load("b", "configuration.yaml") if self.example == "b" else {}
        config = configuration(**{**options, **self.options})
        manifest = parse_postgresql(resource)
        assert isinstance(manifest, Postgresql)
        children: dict[str, Any] = {}
        for body in (*live.values(), *self._pods(live)):
            children.setdefault(body["kind"], {})[body["metadata"]["name"]] = decoded(body)
        named = NamedObjects(
            pod_configmap=load("b", "environment.yaml"),
            pod_secret_keys=("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"),
        )
        account = frozenset({"postgres-pod"})
        key = Key(resource["metadata"]["namespace"], resource["metadata"]["name"])
        seen = decoded({**resource, "metadata": {**resource["metadata"], "resourceVersion": "5"}})
        assert isinstance(seen, PostgresqlResource)
        observed = Observed(
            key,
            seen,
            manifest,
            children,
            patroni_state=read_patroni_state(key.name, children),
            surroundings={"ServiceAccount": account, "RoleBinding": account},
            named=named if self.example == "b" else NamedObjects(),
        )
        children.setdefault("PodDisruptionBudget", {}).update(self._beyond(observed, config))
        found = instances(observed.pods, observed.patroni, config.kubernetes.pod_role_label)
        observed = replace(observed, instances=found)
        cluster = Cluster(observed, config, context(observed, config), NOW)
        return checked(cluster) if self.check_passed else cluster

    def _beyond(self, observed: Observed, config: OperatorConfiguration) -> dict[str, View]:
        """Objects that only pgherd creates already exist, so each test covers only the rest."""
        made = [
            child for child in desired_children(context(observed, config)) if identity(child) in BEYOND[self.example]
        ]
        return {child["metadata"]["name"]: applied(child) for child in made}

    def _pods(self, live: Objects) -> list[dict[str, Any]]:
        statefulset = next((body for name, body in live.items() if name.startswith("StatefulSet/")), None)
        if statefulset is None:
            return []
        template, name = statefulset["spec"]["template"], statefulset["metadata"]["name"]
        metadata = {**template["metadata"], "annotations": {**template["metadata"].get("annotations", {}), **self.pods}}
        return [
            {
                "apiVersion": "v1",
                "kind": "Pod",
                "metadata": {**metadata, "name": f"{name}-{ordinal}", "uid": f"{ordinal}", "resourceVersion": "6"},
                "spec": template["spec"],
            }
            for ordinal in range(statefulset["spec"]["replicas"])
        ]

    @property
    def plan(self) -> Plan:
        made = plan_cluster(self.planned)
        assert not made.faults
        return made

    @property
    def told(self) -> list[str]:
        """Return the steps other than the adoption, with their reasons."""
        return [f"{step.describe()} ({step.reason})" for step in self.plan.effects if not isinstance(step, Adopt)]


def stored(example: str) -> Objects:
    files = sorted((ROOT / "takeover" / example).glob("*.yaml"))
    bodies = [yaml.load(file.read_bytes(), yaml.CSafeLoader) for file in files]
    return {f"{body['kind']}/{body['metadata']['name']}": body for body in bodies}


def set_(name: str, path: str, value: Any) -> Edit:
    """Change one live field; ``path`` with dots, a number is a place in a list; the value ``...`` removes it."""

    def edit(live: Objects) -> None:
        target: Any = live[name]
        *way, last = path.split(".")
        for part in way:
            target = target[int(part)] if part.isdigit() else target.setdefault(part, {})
        if value is ...:
            del target[last]
        else:
            target[last] = value

    return edit


def environment_of(live: Objects) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = live[ST]["spec"]["template"]["spec"]["containers"][0]["env"]
    return found


def variable(name: str, value: str) -> Edit:
    """Change one variable of the live database container."""

    def edit(live: Objects) -> None:
        next(entry for entry in environment_of(live) if entry["name"] == name)["value"] = value

    return edit


ST = "StatefulSet/acid-demo"
