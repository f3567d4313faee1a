"""Patroni's distributed configuration store, the DCS (spec instance 1.6)."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Mapping
from typing import Any

import yaml

from pgherd_instance.config.environment import Environment, is_on, kubernetes_settings
from pgherd_instance.system.errors import ConfigurationError

# Unless the Kubernetes API is used, the first of these that has an address is chosen.
FOREIGN = ("ZOOKEEPER", "EXHIBITOR", "CONSUL", "ETCD3", "ETCD")
ADDRESSES = frozenset({"host", "hosts", "url", "proxy", "srv", "srv_domain", "discovery_srv"})
FILES = ("cacert", "cert", "key")
COPIES = "kubernetes_copies"
"""With etcd, this section has the labels and the connection for :mod:`pgherd_instance.dcs.copies`."""
# Kubernetes sets these for each Service of the namespace, such as ETCD_PORT=tcp://10.0.0.1:2379 for one named etcd.
_OF_A_SERVICE = re.compile(r"\w+_(SERVICE_(HOST|PORT)\w*=|PORT_\d+_(TCP|UDP|SCTP)\w*=|PORT=(tcp|udp|sctp)://)")


def section(environment: Environment) -> dict[str, Any]:
    """Return the DCS section and ``namespace``. If no variable selects a DCS, the user's configuration has to."""
    if environment.kubernetes is None:
        return _with_copies(_foreign(environment), environment)
    settings, get = dict(environment.kubernetes), environment.variables.get
    # Bypassing uses https to the API server's endpoints, which may contradict a kubeconfig.
    if get("KUBERNETES_BYPASS_API_SERVICE", "true") == "true" and not get("KUBECONFIG"):
        settings["bypass_api_service"] = True
    if not is_on(get("KUBERNETES_USE_CONFIGMAPS", "")):
        settings |= {
            "use_endpoints": True,
            "pod_ip": environment.pod_ip,
            "ports": [{"port": 5432, "name": "postgresql"}],
        }
    return {"kubernetes": settings, "namespace": environment.namespace}


def uses_etcd(configuration: Mapping[str, Any]) -> bool:
    return "etcd" in configuration or "etcd3" in configuration


def etcd_addresses(configuration: Mapping[str, Any]) -> list[str]:
    """Return the configured addresses of etcd. Settings that share none may mean different ones."""
    settings = configuration.get("etcd3") or configuration.get("etcd") or {}
    given = [settings[key] for key in ADDRESSES if key in settings]
    return sorted(str(one) for value in given for one in (value if isinstance(value, list) else value.split(",")))


def require_client(configuration: Mapping[str, Any]) -> None:
    """Raise ConfigurationError if Patroni's configuration names only stores whose client cannot be imported."""
    stores = [store.lower() for store in FOREIGN if store.lower() in configuration]
    if not stores or "kubernetes" in configuration:
        return
    # Imported on demand: it takes half a second.
    from patroni.dcs import iter_dcs_classes

    if not any(iter_dcs_classes(dict(configuration))):
        raise ConfigurationError(
            f"Patroni's DCS {stores[0]}",
            "this image has no client for it",
            f"remove the variables {stores[0].upper()}_*, or use the Spilo image",
        )


def _with_copies(store: dict[str, Any], environment: Environment) -> dict[str, Any]:
    """``NAMESPACE`` is the prefix in etcd here, so only ``POD_NAMESPACE`` says where the pod is."""
    namespace = environment.variables.get("POD_NAMESPACE")
    kubernetes = kubernetes_settings(environment.variables)
    if not (namespace and kubernetes and uses_etcd({**store, **environment.user})):
        return store
    return {**store, COPIES: {**kubernetes, "namespace": namespace}}


def _foreign(environment: Environment) -> dict[str, Any]:
    variables = environment.variables
    for store in FOREIGN:
        settings: dict[str, Any] = {
            _key(name.removeprefix(f"{store}_")): value
            for name, value in variables.items()
            if name.startswith(f"{store}_") and value and not _OF_A_SERVICE.match(f"{name}={value}")
        }
        if ADDRESSES.isdisjoint(settings):
            continue
        if "," in settings.get("host", ""):
            settings.setdefault("hosts", settings.pop("host"))
        if "hosts" in settings:
            settings["hosts"] = _hosts(settings["hosts"])
        if is_on(settings.pop("use_proxies", "")):
            settings["use_proxies"] = True
        settings |= {key: str(environment.paths.real(settings[key])) for key in FILES if key in settings}
        namespace = variables.get("NAMESPACE", "")
        return {store.lower(): settings, **({"namespace": namespace} if namespace not in {"", "default"} else {})}
    return {}


def _key(parameter: str) -> str:
    return "discovery_srv" if parameter == "DISCOVERY_DOMAIN" else parameter.lower()


def _hosts(text: str) -> list[Any]:
    """Parse a YAML list, or addresses with commas between them. ``[::1]:2379`` is no valid YAML."""
    with contextlib.suppress(yaml.YAMLError):
        if isinstance(parsed := yaml.safe_load(text), list):
            return parsed
    return [host for part in text.split(",") if (host := part.strip().strip("\"'"))]
