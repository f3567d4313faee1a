"""Tells the user of ``pgherd promote`` and ``pgherd switchover --to-cluster`` what a cluster's tenants must do."""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterator, Mapping
from typing import Any

from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.client.session import Session
from pgherd.errors import KubernetesError, Unreachable
from pgherd.facts.key import Key
from pgherd.facts.objects.tenants import TenantState
from pgherd.facts.unknown import Unknown
from pgherd.kube.resources import POSTGRES_DATABASES, POSTGRESQLS

Object = Mapping[str, Any]


async def tenant_warning(session: Session, name: str) -> str:
    """Return a sentence for the question before the cluster's demotion; empty if it has no tenants."""
    cluster = await _cluster(session, Key(session.namespace, name))
    return " Its tenants cannot write until their spec.cluster has changed." if _tenants(cluster) else ""


async def tell_tenants(invocation: Invocation, session: Session, name: str, followed: str) -> None:
    """Print the commands that lead the tenants to the promoted cluster. ``followed`` is its previous source's host."""
    holder = Key(session.namespace, name)
    source, namespace, *rest = (*followed.split("."), "", "")
    is_service = source and not source.isdigit() and rest[0] in ("", "svc")
    previous = await _cluster(session, Key(namespace or session.namespace, source)) if is_service else {}
    promoted = await _cluster(session, holder)
    named = {tenant: await _named_by(session, tenant) for tenant in sorted(_tenants(previous) | _tenants(promoted))}
    for line in _advice(_kubectl(invocation), holder, named, _offers_less(promoted, previous)):
        output.say(line)


def _kubectl(invocation: Invocation) -> str:
    """Return the program with the options that lead it to this Kubernetes."""
    options = {"--kubeconfig": invocation.chosen, "--context": invocation.context}
    return shlex.join(["kubectl", *(f"{name}={value}" for name, value in options.items() if value)])


def _advice(kubectl: str, holder: Key, named: Mapping[Key, Key | Unknown | None], offers_less: bool) -> Iterator[str]:
    absent = [str(key) for key, cluster in named.items() if cluster is None]
    behind = [key for key, cluster in named.items() if cluster not in (None, holder)]
    if offers_less and (absent or behind):
        yield f"first, copy spec.tenants of its previous source to {holder}"
    if behind:
        yield "tenants cannot write until their spec.cluster changes. Change it in their charts, or run:"
        patch = json.dumps({"spec": {"cluster": holder._asdict()}}, separators=(",", ":"))
        for key in behind:
            yield f"  {kubectl} -n {key.namespace} patch postgresdatabase {key.name} --type merge -p '{patch}'"
        yield "then restart their pods, because each Secret gets a new host"
    if absent:
        yield f"apply these PostgresDatabase objects here, with spec.cluster {holder}: {', '.join(absent)}"


def _tenants(cluster: Object) -> set[Key]:
    listed = (cluster.get("status") or {}).get("tenants") or ()
    return {Key(one["namespace"], one["name"]) for one in listed if one["state"] != TenantState.RELEASED}


def _offers_less(promoted: Object, previous: Object) -> bool:
    before = previous.get("spec", {}).get("tenants")
    return bool(before) and before != promoted.get("spec", {}).get("tenants")


async def _cluster(session: Session, key: Key) -> Object:
    """Return nothing for a cluster that cannot be read. The advice must not fail a promotion that has succeeded."""
    try:
        return await session.kube.find(POSTGRESQLS.whole().at(*key)) or {}
    except (KubernetesError, Unreachable) as error:
        output.note(f"cannot tell whether {key} has tenants: {error}", style="yellow")
        return {}


async def _named_by(session: Session, tenant: Key) -> Key | Unknown | None:
    """Return the cluster that the object names; None if the object does not exist."""
    try:
        request = await session.kube.find(POSTGRES_DATABASES.at(*tenant))
    except (KubernetesError, Unreachable) as error:
        return Unknown(str(error))
    return None if request is None else request.cluster
