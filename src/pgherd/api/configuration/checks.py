"""Checks for options that parse but would break clusters: name templates, labels, the toleration and etcd.

Validation of a file fails on such an option. A running operator keeps its last valid configuration. A starting operator
reports the option and continues, because existing clusters may not depend on it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from pgherd.api.configuration.etcd import etcd_faults
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.configuration.options import value_of
from pgherd.api.labels import VALUE_FIX, is_label_key, is_label_value
from pgherd.api.types import DNS_SUBDOMAIN
from pgherd.errors import Fault
from pgherd.fields.paths import shown


@dataclass(frozen=True)
class _Template:
    """``needed`` placeholders keep two objects from getting one name."""

    known: tuple[str, ...]
    needed: tuple[str, ...] = ("cluster",)


_HOST = _Template(("cluster", "namespace", "team", "hostedzone"))
_LEGACY_HOST = _Template(("cluster", "team", "hostedzone"))
TEMPLATES: Mapping[str, _Template] = {
    "kubernetes.secret_name_template": _Template(
        ("username", "cluster", "tprkind", "tprgroup"), needed=("username", "cluster")
    ),
    "kubernetes.pdb_name_format": _Template(("cluster",)),
    "load_balancer.master_dns_name_format": _HOST,
    "load_balancer.master_legacy_dns_name_format": _LEGACY_HOST,
    "load_balancer.replica_dns_name_format": _HOST,
    "load_balancer.replica_legacy_dns_name_format": _LEGACY_HOST,
}
LABELS = ("kubernetes.cluster_labels", "kubernetes.node_readiness_label")
LABEL_KEYS = ("kubernetes.cluster_name_label", "kubernetes.pod_role_label")
TOLERATION: Mapping[str, tuple[str, ...]] = {
    "key": (),
    "operator": ("Exists", "Equal"),
    "value": (),
    "effect": ("NoSchedule", "PreferNoSchedule", "NoExecute"),
}
"""Field → its values; empty for any."""
_PLACEHOLDER = re.compile(r"\{([^{}]*)\}")


def unusable_options(config: OperatorConfiguration) -> list[Fault]:
    """Return all such errors, with paths relative to ``configuration``."""
    return [*_templates(config), *_labels(config), *_toleration(config.kubernetes.toleration), *etcd_faults(config)]


def _templates(config: OperatorConfiguration) -> Iterator[Fault]:
    for path, rule in TEMPLATES.items():
        template = value_of(config, path)
        if not template:
            continue
        names = _PLACEHOLDER.findall(template)
        known = ", ".join(f"{{{name}}}" for name in rule.known)
        missing = [name for name in rule.needed if name not in names]
        if unknown := [name for name in names if name not in rule.known]:
            yield Fault(path, f"has the unknown placeholder {{{unknown[0]}}}", f"use {known}", shown(template))
        elif missing:
            problem = "gives several objects one name, of which only the first works"
            yield Fault(path, problem, f"add {{{missing[0]}}}", shown(template))
        elif not DNS_SUBDOMAIN.fullmatch(_PLACEHOLDER.sub("a", template).lower()):
            yield Fault(
                path, "does not produce a valid name", "use lower-case letters, digits, - and .", shown(template)
            )


def _labels(config: OperatorConfiguration) -> Iterator[Fault]:
    for path in LABELS:
        for key, value in value_of(config, path).items():
            if not is_label_key(key):
                yield Fault(path, "has an invalid label key", VALUE_FIX, shown(key))
            elif not is_label_value(value):
                yield Fault(path, f"gives {key} an invalid label value", VALUE_FIX, shown(value))
    for path in LABEL_KEYS:
        key = value_of(config, path)
        if not is_label_key(key):
            yield Fault(path, "is not a valid label key", VALUE_FIX, shown(key))


def _toleration(toleration: Mapping[str, str]) -> Iterator[Fault]:
    path, unknown = "kubernetes.toleration", toleration.keys() - TOLERATION.keys()
    for name in sorted(unknown):
        fix = f"write {', '.join(TOLERATION)}, for example key: dedicated, operator: Exists"
        yield Fault(path, f"has the unknown field {name}", fix, shown(toleration[name]))
    for name, values in TOLERATION.items():
        value = toleration.get(name)
        if value and values and value not in values:
            yield Fault(path, f"has an unknown {name}", f"write {', '.join(values)}", shown(value))
    exists = toleration.get("operator") == "Exists"
    if exists and toleration.get("value"):
        fix = "remove the value, or write operator: Equal"
        yield Fault(
            path, "has a value together with operator: Exists, which Kubernetes refuses", fix, toleration["value"]
        )
    if not exists and not toleration.get("key") and not unknown and any(toleration.values()):
        yield Fault(path, "has no key", "name the key of the taint, or write operator: Exists")
