"""``pgherd plan --config new.yaml``: the effect of a new operator configuration on each cluster.

With manifest files, this works offline. Otherwise it reads the clusters, and the objects that either configuration
refers to, from the API server. It writes nothing and contacts no pod.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, Any

from pgdiagnosis.units import quantity
from pgherd.api.configuration.compat import displayed
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.configuration.options import all_options
from pgherd.api.manifest.postgresql import Postgresql, parse_postgresql
from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.client.manifests.files import postgresqls
from pgherd.client.manifests.offline import offline_context, unseen, written_context
from pgherd.client.results.plans import ConfigurationPlan, ConfigurationStep, OptionChange
from pgherd.client.session import Session
from pgherd.client.settings import Settings, defaults, of_cluster, of_file
from pgherd.client.views.defaults import read_origin, with_cluster_defaults
from pgherd.desired.context import Context
from pgherd.errors import Forbidden, ManifestError, PgherdError
from pgherd.plan.configuration_change import Consequence, Disruption, consequence
from pgherd.plan.context import certificate_needs_no_group
from pgherd.plan.steps import describe_impact
from pgherd.planning.options import AT_START, differing
from pgherd.planning.passes import require_usable

if TYPE_CHECKING:
    from pgherd.observe.named_objects import NamedObjectsReader

Contexts = Callable[[Postgresql, OperatorConfiguration], Awaitable[Context]]


@dataclass(frozen=True)
class ConfigurationChange:
    """Options of ``plan --config``.

    ``config`` is the new file. The current configuration is the file ``against`` or the live object ``configuration``.
    ``files`` are manifests, and ``name`` selects one cluster.
    """

    config: str
    against: str = ""
    files: Sequence[str] = ()
    name: str = ""
    configuration: str = ""


async def show(invocation: Invocation, change: ConfigurationChange, form: Format, *, reasons: bool) -> None:
    """Print the changed options and their effect on each cluster. For a named cluster, also print the steps."""
    new = of_file(change.config)
    steps: tuple[ConfigurationStep, ...] = ()
    if change.files:
        old = of_file(change.against) if change.against else defaults()
        manifests = [manifest.content for manifest in postgresqls(change.files)]
        notes = sorted({*unseen(old.config), *unseen(new.config)})
        consequences = await _consequences(_chosen(manifests, change.name), old, new, _offline)
    else:
        async with invocation.session() as session:
            current = partial(of_cluster, session, change.configuration, "", change.name)
            old = of_file(change.against) if change.against else await current()
            manifests = await _of_cluster(session, invocation)
            consequences, notes = await _live(session, _chosen(manifests, change.name), old, new)
            if change.name:
                steps = await _steps(session, change, new)
    plan = ConfigurationPlan(
        old.source, new.source, _options(old, new), consequences, new.config.max_updating_clusters, tuple(notes), steps
    )
    output.result(plan, form, partial(_print, reasons=reasons))


async def _live(
    session: Session, manifests: list[Any], old: Settings, new: Settings
) -> tuple[dict[str, Consequence], list[str]]:
    """The effect on each running cluster, and what could not be read."""
    from pgherd.client.views.outside import NamedOrPublished, Outside

    outside = Outside(session, old)
    consequences = await _consequences(manifests, old, new, _reader(session, NamedOrPublished(outside, anywhere=True)))
    withheld = "the operator publishes no secrets, so options with credentials may differ only in this comparison"
    return consequences, [*outside.unknown, *([*old.warnings, withheld] if old.is_published else ())]


async def _steps(session: Session, change: ConfigurationChange, new: Settings) -> tuple[ConfigurationStep, ...]:
    """All steps that the operator would take for one running cluster."""
    from pgherd.client.views.preview import Scenario, preview_cluster

    ahead = await preview_cluster(session, change.name, change.configuration, Scenario(config=new.config))
    for sentence in ahead.blind:
        output.not_seen(sentence)
    steps = (forecast.step for forecast in ahead.forecast.changes)
    return tuple(ConfigurationStep(step.describe(), step.impact, step.reason) for step in steps)


async def _of_cluster(session: Session, invocation: Invocation) -> list[Any]:
    """List clusters in the requested namespace, else in all. Falls back to the current one if that is forbidden."""
    from pgherd.kube.client import Selection
    from pgherd.kube.resources import POSTGRESQLS

    resources = POSTGRESQLS.whole()
    if invocation.namespace:
        return await session.kube.list(resources, Selection(invocation.namespace))
    try:
        return await session.kube.list(resources)
    except Forbidden as refusal:
        session.unread.add(f"the clusters outside namespace {session.namespace}", refusal)
        return await session.kube.list(resources, Selection(session.namespace))


def _chosen(manifests: list[Any], name: str) -> list[Any]:
    if not name:
        return manifests
    chosen = [manifest for manifest in manifests if (manifest.get("metadata") or {}).get("name") == name]
    if not chosen:
        raise PgherdError(f"postgresql {name} not found. List the clusters with pgherd get -A")
    return chosen


async def _offline(manifest: Postgresql, config: OperatorConfiguration) -> Context:
    return offline_context(manifest, config)


def _reader(session: Session, named: NamedObjectsReader) -> Contexts:
    """Return a context builder that reads the objects named by the configuration."""

    async def context(manifest: Postgresql, config: OperatorConfiguration) -> Context:
        backup = bool(manifest.spec.enable_logical_backup)
        named_objects = await named.read(manifest.metadata.namespace or "default", config, backup=backup)
        observed = await read_origin(session, manifest)
        built = replace(
            written_context(manifest, config, named_objects.infrastructure_roles),
            pod_version=observed.pod_version,
            statefulset_exists=bool(manifest.state),
            certificate_needs_no_group=certificate_needs_no_group(observed),
            infrastructure_roles_unread=named_objects.roles_unread,
            pod_configmap=named_objects.pod_configmap,
            pod_secret_keys=named_objects.pod_secret_keys,
            backup_secret_keys=named_objects.backup_secret_keys,
        )
        return with_cluster_defaults(observed, built)

    return context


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


def _options(old: Settings, new: Settings) -> dict[str, OptionChange]:
    changed = differing(old.config, new.config)
    return {
        path: OptionChange(displayed(old.config, path), displayed(new.config, path), path in AT_START)
        for path in all_options()
        if path in changed
    }


def _print(plan: ConfigurationPlan, *, reasons: bool) -> None:
    for path, option in plan.options.items():
        later = "   (after a restart of the operator)" if option.needs_restart_of_the_operator else ""
        output.say(f"{path}: {option.from_!r} → {option.to!r}{later}")
    if not plan.options:
        output.say("no option differs")
    output.say()
    output.table(
        ["CLUSTER", "EFFECT", "OBJECTS"],
        [
            [name, entry.undergoes, "; ".join(entry.faults) or ", ".join(_objects(entry.changes)) or None]
            for name, entry in plan.clusters.items()
        ],
    )
    if reasons:
        for name, entry in plan.clusters.items():
            for change in entry.changes:
                output.say(f"{name}: {change}")
    for note in dict.fromkeys(note for entry in plan.clusters.values() for note in entry.notes):
        output.say(f"{note}.")
    if limit := plan.clusters_at_a_time:
        output.say(
            f"at most {quantity(limit, 'cluster')} at a time (max_updating_clusters); "
            "the rollout stops if one stays unhealthy"
        )
    if plan.steps:
        output.say()
        rows = [[number, step.step, describe_impact(step.impact)] for number, step in enumerate(plan.steps, 1)]
        output.table(["#", "STEP", "IMPACT"], rows)
    output.note(f"from {plan.from_} to {plan.to}")
    for sentence in plan.not_seen:
        output.note(f"not seen: {sentence}", style="yellow")


def _objects(changes: Sequence[str]) -> list[str]:
    return list(dict.fromkeys(change.partition(": ")[0] for change in changes))
