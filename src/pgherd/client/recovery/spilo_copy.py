"""Gives the manifest of a copy that runs Spilo what pgherd's image would arrange by itself.

Spilo turns nothing off in a copy. It reads the source's archive only with variables that begin with ``CLONE_``, and
never falls back to the plain ones (spec instance 1.4).

Invariant: no credential enters the manifest as text.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from typing import Any

from pgherd.client.objects import Object, at_path
from pgherd.client.session import Session
from pgherd.client.views.members import CONTAINER, read_members
from pgherd.errors import Forbidden, KubernetesError, PgherdError
from pgherd.facts.databases.replication import COPY_SWITCHES
from pgherd.fields.copies import is_spilo
from pgherd.kube.execute import Command, execute
from pgherd.kube.reader import Selection
from pgherd.kube.resources import PODS

_SCRIPT = """
command -v pgarchive >/dev/null && exit
echo spilo
env | sed -n -E 's/^((WAL[GE]|USE|AWS|GOOGLE|AZURE|SWIFT|SSH)_[A-Z0-9_]+)=.+/\\1/p'
"""
"""Prints nothing in pgherd's image. In Spilo, it prints the names of variables, also of those from ``envFrom``."""
_OF_ARCHIVE = re.compile(
    r"(WAL[GE]|AWS|GOOGLE|AZURE|SWIFT|SSH)_\w+(?<!_PREFIX)(?<!DIR)|USE_WALG\w*|https?_proxy|no_proxy"
)
_CREDENTIAL = re.compile(r"\w+(_KEY|_KEY_ID|_TOKEN|_SECRET|_PASSWORD|_PASSPHRASE)")


async def for_its_image(session: Session, manifest: Object, source: str) -> dict[str, Any]:
    """Return the copy's manifest, adapted if it will run Spilo. Raises PgherdError if it could not read the archive."""
    pod, printed = await _ask_a_member(session, source)
    container: Object = next((one for one in pod.get("spec", {}).get("containers", ()) if one["name"] == CONTAINER), {})
    image = manifest["spec"].get("dockerImage") or container.get("image", "")
    if not printed and not is_spilo(image):
        return dict(manifest)
    if at_path(manifest, ".spec.clone.timestamp"):
        manifest = with_archive_variables(manifest, container, printed)
    return with_switches(manifest)


def with_switches(manifest: Object) -> dict[str, Any]:
    """Add the parameters that keep subscriptions and scheduled jobs from starting."""
    server = manifest["spec"]["postgresql"]
    parameters = {**(server.get("parameters") or {}), **COPY_SWITCHES}
    return {**manifest, "spec": {**manifest["spec"], "postgresql": {**server, "parameters": parameters}}}


def has_switches(manifest: Object) -> bool:
    return COPY_SWITCHES.items() <= (at_path(manifest, ".spec.postgresql.parameters") or {}).items()


def with_archive_variables(manifest: Object, container: Object, names: Collection[str]) -> dict[str, Any]:
    """Add the ``CLONE_`` form of each variable with which the source's ``container`` reaches its archive.

    ``names`` are those in its environment. Raises PgherdError for a credential that would have to be spelled out.
    """
    own = manifest["spec"].get("env") or []
    added = {entry["name"]: entry for entry in _clone_variables({one["name"] for one in own}, container, names)}
    env = [*(entry for entry in own if entry["name"] not in added), *added.values()]
    return {**manifest, "spec": {**manifest["spec"], **({"env": env} if env else {})}}


def _clone_variables(in_manifest: Collection[str], container: Object, names: Collection[str]) -> Iterator[Object]:
    """Yield the source's archive variables with the prefix ``CLONE_``.

    Kubernetes resolves ``$(NAME)`` in ``spec.env`` only for ``envFrom`` and earlier entries.
    """
    entries: Mapping[str, Object] = {entry["name"]: entry for entry in container.get("env") or ()}
    from_sources = sorted(set(names) - entries.keys()) if container.get("envFrom") else []
    for name in filter(_OF_ARCHIVE.fullmatch, [*from_sources, *entries]):
        entry, prefixed = entries.get(name, {}), f"CLONE_{name}"
        if "valueFrom" in entry:
            yield {**entry, "name": prefixed}
        elif name in from_sources or name in in_manifest:
            yield {"name": prefixed, "value": f"$({name})"}
        elif not _CREDENTIAL.fullmatch(name):
            yield {**entry, "name": prefixed}
        elif entry.get("value") and prefixed not in entries:
            raise PgherdError(
                f"the copy runs Spilo, which reads its source's archive only with {prefixed}. "
                f"To fix: move {name} from the ConfigMap of pod_environment_configmap into a Secret, "
                f"or add {prefixed} to that ConfigMap"
            )


async def _ask_a_member(session: Session, name: str) -> tuple[Object, list[str]]:
    """Return a member's pod and the output of the script. The output is empty if none can be asked."""
    pod: Object = {}
    try:
        for pod in await _whole_pods(session, name):
            ref = PODS.at(session.namespace, pod["metadata"]["name"])
            try:
                done = await execute(session.kube, ref, Command(["sh", "-c", _SCRIPT], CONTAINER, reads=True))
            except Forbidden:
                raise
            except KubernetesError:
                continue
            return pod, done.stdout.decode("utf-8", "replace").split()
    except Forbidden as refusal:
        session.unread.add(f"which image {name} runs", refusal)
    return pod, []


async def _whole_pods(session: Session, name: str) -> list[Object]:
    """Return the members' pods from a list, because the Role of ``examples/staging.yaml`` may not get them."""
    members = await read_members(session, name, ask_patroni=False)
    if not (names := {row.name for row in members.rows}):
        return []
    pods = await session.kube.list(PODS.whole(), Selection.with_labels(session.namespace, members.labels))
    return [pod for pod in pods if pod["metadata"]["name"] in names]
