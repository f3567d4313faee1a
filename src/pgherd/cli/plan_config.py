"""``pgherd plan --config new.yaml``: which clusters a change of the operator's configuration touches, and how.

With files nothing is asked of any cluster. Otherwise the resources and the objects that either configuration names are
read from the API server; nothing is written, and no pod is asked.
"""

from __future__ import annotations

import contextlib
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from pgherd.api.configuration.compat import displayed
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.configuration.options import all_options
from pgherd.api.manifest.postgresql import Postgresql, parse_postgresql
from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.client.manifests.files import postgresqls
from pgherd.client.manifests.offline import offline_context, unseen
from pgherd.client.session import Session
from pgherd.client.settings import Settings, defaults, of_cluster, of_file
from pgherd.desired.context import Context
from pgherd.errors import Forbidden, ManifestError, PgherdError
from pgherd.facts.key import Key
from pgherd.facts.observed import Observed
from pgherd.facts.view import View
from pgherd.plan.configuration_change import Consequence, Disruption, consequence
from pgherd.plan.takeover import was_taken_over
from pgherd.planning.options import AT_START, differing
from pgherd.planning.passes import require_usable

Contexts = Callable[[Postgresql, OperatorConfiguration], Awaitable[Context]]


@dataclass(frozen=True)
class ConfigurationChange:
    """``config`` is the new configuration, ``against`` a file with the present one, ``files`` manifests, ``name`` one
    cluster; ``configuration`` names the present one in the cluster."""

    config: str
    against: str = ""
    files: Sequence[str] = ()
    name: str = ""
    configuration: str = ""


async def show(invocation: Invocation, change: ConfigurationChange, form: Format, *, reasons: bool) -> None:
    """Print the options that differ, and every cluster with what it would undergo; all steps of one that is named."""
    new = of_file(change.config)
    steps: list[dict[str, str]] = []
    if change.files:
        old = of_file(change.against) if change.against else defaults()
        manifests = [manifest.content for manifest in postgresqls(change.files)]
        notes = sorted({*unseen(old.config), *unseen(new.config)})
        consequences = await _consequences(_chosen(manifests, change.name), old, new, _offline)
    else:
        async with invocation.session() as session:
            old = of_file(change.against) if change.against else await of_cluster(session, change.configuration)
            manifests = await _of_cluster(session, invocation)
            reader = _reader(session, old)
            notes = []
            consequences = await _consequences(_chosen(manifests, change.name), old, new, reader)
            if change.name:
                steps = await _steps(session, change, new)
    facts = {**_facts(old, new, consequences, notes), "steps": steps}
    _print(facts, form, reasons=reasons)


async def _steps(session: Session, change: ConfigurationChange, new: Settings) -> list[dict[str, str]]:
    """What the operator would do with one living cluster, to the end."""
    from pgherd.client.views.preview import Supposition, look_ahead

    ahead = await look_ahead(session, change.name, change.configuration, Supposition(config=new.config))
    steps = (forecast.step for forecast in ahead.forecast.changes)
    return [{"step": step.describe(), "impact": str(step.impact), "reason": step.reason} for step in steps]


async def _of_cluster(session: Session, invocation: Invocation) -> list[Any]:
    """Of one namespace when it was named; else of all, or of our own where that is all that we may see."""
    from pgherd.kube.client import Selection
    from pgherd.kube.resources import POSTGRESQLS

    resources = POSTGRESQLS.whole()
    if invocation.namespace:
        return await session.kube.list(resources, Selection(invocation.namespace))
    try:
        return await session.kube.list(resources)
    except Forbidden:
        return await session.kube.list(resources, Selection(session.namespace))


def _chosen(manifests: list[Any], name: str) -> list[Any]:
    if not name:
        return manifests
    chosen = [manifest for manifest in manifests if (manifest.get("metadata") or {}).get("name") == name]
    if not chosen:
        raise PgherdError(f"postgresql {name} is not among them. Cure: pgherd get -A lists what there is")
    return chosen


async def _offline(manifest: Postgresql, config: OperatorConfiguration) -> Context:
    return offline_context(manifest, config)


def _reader(session: Session, old: Settings) -> Contexts:
    """Contexts with what the configuration names in the cluster."""
    from pgherd.observe.named_objects import NamedObjectsReader

    named = NamedObjectsReader(session.kube, old.namespace or session.namespace)

    async def context(manifest: Postgresql, config: OperatorConfiguration) -> Context:
        backup = bool(manifest.spec.enable_logical_backup)
        named_objects = await named.read(manifest.metadata.namespace or "default", config, backup=backup)
        observed = await _seen(session, manifest)
        return replace(
            offline_context(manifest, config, named_objects.infrastructure_roles),
            pod_version=observed.pod_version,
            statefulset_exists=bool(manifest.state),
            taken_over=was_taken_over(observed),
            infrastructure_roles_unread=named_objects.roles_unread,
            pod_configmap=named_objects.pod_configmap,
            pod_secret_keys=named_objects.pod_secret_keys,
            backup_secret_keys=named_objects.backup_secret_keys,
        )

    return context


async def _seen(session: Session, manifest: Postgresql) -> Observed:
    """The StatefulSet and the master service: they tell the version that pods are told, and who made the cluster.

    What is not there, or what we may not see, is left out.
    """
    from pgherd.kube.resources import SERVICES, STATEFUL_SETS

    key = Key(manifest.metadata.namespace or "default", manifest.metadata.name)
    children: dict[str, dict[str, View]] = {}
    with contextlib.suppress(Forbidden):
        if (statefulset := await session.kube.find(STATEFUL_SETS.at(*key))) is not None:
            children["StatefulSet"] = {key.name: statefulset}
    with contextlib.suppress(Forbidden):
        if (service := await session.kube.find(SERVICES.at(*key))) is not None:
            children["Service"] = {key.name: service}
    return Observed(key, None, manifest, children)


async def _consequences(
    manifests: list[Any], old: Settings, new: Settings, contexts: Contexts
) -> dict[str, Consequence]:
    consequences = {}
    for obj in manifests:
        try:
            manifest = parse_postgresql(obj)
        except ManifestError as error:
            faults = tuple(str(fault) for fault in error.faults)
            consequences[error.subject.removeprefix("postgresql ")] = Consequence(Disruption.REFUSED, faults=faults)
            continue
        try:
            require_usable(manifest, new.config, created=bool(manifest.state))
            before = await contexts(manifest, old.config)
            consequences[manifest.key] = consequence(before, await contexts(manifest, new.config))
        except ManifestError as error:
            consequences[manifest.key] = Consequence(
                Disruption.REFUSED, faults=tuple(str(fault) for fault in error.faults)
            )
    return consequences


def _facts(old: Settings, new: Settings, consequences: dict[str, Consequence], notes: Sequence[str]) -> dict[str, Any]:
    changed = differing(old.config, new.config)
    return {
        "from": old.source,
        "to": new.source,
        "options": {
            path: {
                "from": displayed(old.config, path),
                "to": displayed(new.config, path),
                "needsRestartOfTheOperator": path in AT_START,
            }
            for path in all_options()
            if path in changed
        },
        "clusters": {
            name: {
                "undergoes": str(consequence.undergoes),
                "changes": list(consequence.changes),
                "faults": list(consequence.faults),
                "notes": list(consequence.notes),
            }
            for name, consequence in consequences.items()
        },
        "clustersAtATime": new.config.max_updating_clusters,
        "notSeen": list(notes),
    }


def _print(facts: dict[str, Any], form: Format, *, reasons: bool) -> None:
    if form.for_programs:
        output.data(facts, form)
        return
    for path, entry in facts["options"].items():
        later = "   (after a restart of the operator)" if entry["needsRestartOfTheOperator"] else ""
        output.say(f"{path}: {entry['from']!r} → {entry['to']!r}{later}")
    if not facts["options"]:
        output.say("no option differs")
    output.say()
    output.table(
        ["CLUSTER", "UNDERGOES", "OBJECTS"],
        [
            [name, entry["undergoes"], "; ".join(entry["faults"]) or ", ".join(_objects(entry["changes"])) or None]
            for name, entry in facts["clusters"].items()
        ],
    )
    if reasons:
        for name, entry in facts["clusters"].items():
            for change in entry["changes"]:
                output.say(f"{name}: {change}")
    for note in dict.fromkeys(note for entry in facts["clusters"].values() for note in entry["notes"]):
        output.say(f"{note}.")
    if limit := facts["clustersAtATime"]:
        output.say(
            f"at most {limit} clusters at a time (max_updating_clusters), and no more when one does not get well"
        )
    if facts["steps"]:
        output.say()
        rows = [[number, step["step"], step["impact"]] for number, step in enumerate(facts["steps"], 1)]
        output.table(["#", "STEP", "IMPACT"], rows)
    output.note(f"from {facts['from']} to {facts['to']}")
    for sentence in facts["notSeen"]:
        output.note(f"not seen: {sentence}", style="yellow")


def _objects(changes: list[str]) -> list[str]:
    return list(dict.fromkeys(change.partition(": ")[0] for change in changes))
