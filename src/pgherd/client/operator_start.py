"""Reads configuration overrides from the environment and arguments of the operator's pod.

That pod holds the operator's Lease; each controller ID has its own Lease. If the pod is not visible, for lack of
permission or because the operator runs outside Kubernetes, there are no overrides. :attr:`Start.refusal` tells the two
cases apart.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pgherd.api.configuration.startup import VARIABLES, overrides
from pgherd.client.go_flags import switches
from pgherd.errors import Forbidden, NotFound

if TYPE_CHECKING:
    from pgherd.client.session import LightSession


@dataclass(frozen=True)
class Start:
    """Startup settings.

    ``overrides`` maps option paths to values and may contain credentials. ``warnings`` lists overrides whose values
    cannot be read. ``config_map`` or ``configuration_object`` is the ``NAMESPACE/NAME`` of the configuration.
    ``refusal`` says why the pod could not be read.
    """

    pod: str = ""
    overrides: Mapping[str, Any] = field(default_factory=dict, repr=False)
    warnings: tuple[str, ...] = ()
    config_map: str = ""
    configuration_object: str = ""
    refusal: str = ""


async def start_of_operator(session: LightSession, namespace: str, controller_id: str) -> Start:
    """Startup settings of the leading operator with this ID. Empty if its pod is not visible."""
    from pgherd.kube.resources import PODS

    try:
        holder = await _holder(session, namespace, controller_id)
        if not holder:
            return Start()
        pod = await session.kube.find(PODS.whole().at(namespace, holder))
    except Forbidden as refusal:
        return Start(refusal=str(refusal))
    return Start() if pod is None else start_of(pod)


async def config_map_of_operator(session: LightSession, controller_id: str) -> str:
    """``NAMESPACE/NAME`` of the ConfigMap that configures the operator. Empty if it has none, or does not run.

    The operator is the one in the session's namespace, or else the only one with this ID. Raises Forbidden if it may
    run where the user cannot see it.
    """
    from pgherd.kube.election import lease_name
    from pgherd.kube.reader import Selection
    from pgherd.kube.resources import LEASES

    try:
        leases = await session.kube.list(LEASES, Selection(fields=f"metadata.name={lease_name(controller_id)}"))
    except Forbidden:
        if (start := await start_of_operator(session, session.namespace, controller_id)).pod:
            return start.config_map
        raise
    except NotFound:
        leases = []
    namespace = leases[0].metadata.namespace if len(leases) == 1 else session.namespace
    start = await start_of_operator(session, namespace, controller_id)
    if start.refusal:
        raise Forbidden(start.refusal, code=403)
    return start.config_map


async def _holder(session: LightSession, namespace: str, controller_id: str) -> str:
    """Name of the leader's pod, or an empty string. Raises Forbidden if the Lease may not be read."""
    from pgherd.kube.election import lease_name
    from pgherd.kube.lock import KINDS, read_record

    refusals = []
    for kind in KINDS:
        try:
            lease = await read_record(session.kube, kind.at(namespace, lease_name(controller_id)))
        except NotFound:
            continue
        except Forbidden as refusal:
            refusals += [refusal] if kind is KINDS[0] else []  # only some operators use the other kinds
            continue
        if lease.spec.holder_identity:
            return lease.spec.holder_identity.partition("_")[0]
    if refusals:
        raise refusals[0]
    return ""


def start_of(pod: Mapping[str, Any]) -> Start:
    """Extract the startup settings from a pod's environment and arguments."""
    environment: dict[str, str] = {}
    words: list[str] = []
    hidden: list[str] = []
    ours = {word.name: word for word in VARIABLES}
    for container in (pod.get("spec") or {}).get("containers") or ():
        words += [*(container.get("command") or ()), *(container.get("args") or ())]
        for entry in container.get("env") or ():
            name = str(entry.get("name"))
            value = _value(entry, pod)
            if value is not None:
                environment[name] = value
            elif name in ours and ours[name].option:
                hidden.append(f"{ours[name].option}: the operator takes it from {name}, whose value is not shown here")
    metadata = pod.get("metadata") or {}
    namespace = environment.get("OPERATOR_NAMESPACE") or metadata.get("namespace")
    named = environment.get("POSTGRES_OPERATOR_CONFIGURATION_OBJECT", "")
    config_map = "" if named else environment.get("CONFIG_MAP_NAME")
    if config_map and "/" not in config_map:
        config_map = f"{namespace}/{config_map}"
    name = str(metadata.get("name") or "")
    values = overrides(environment, switches(words))
    return Start(name, values, tuple(hidden), config_map or "", named and f"{namespace}/{named}")


def _value(entry: Mapping[str, Any], pod: Mapping[str, Any]) -> str | None:
    """The variable's value, or None if it comes from a Secret or ConfigMap."""
    source = entry.get("valueFrom")
    if not isinstance(source, Mapping):
        return str(entry.get("value") or "")
    if (source.get("fieldRef") or {}).get("fieldPath") == "metadata.namespace":
        return str((pod.get("metadata") or {}).get("namespace") or "")
    return None
