"""``pgherd plan -f``: the steps that applying files would cause, and the live clusters and fields that they lack."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

from pgherd.cli import output
from pgherd.cli.changes.plan import PlanOptions, read_plan, show_plan
from pgherd.cli.delete import ONLY_COPY_STAYS, outlook_of
from pgherd.cli.invocation import Invocation
from pgherd.client.manifests.apply import as_written
from pgherd.client.manifests.drift import Outcome, drift_of
from pgherd.client.manifests.files import files_of, objects, postgresqls
from pgherd.client.manifests.kinds import type_fault
from pgherd.client.manifests.validation import validate_object
from pgherd.client.refusals import explained
from pgherd.client.results.plans import ClusterPlan, FilePlan, HeldBack, PlannedDeletion
from pgherd.client.session import Session
from pgherd.client.views.preview import Scenario
from pgherd.errors import Forbidden, PgherdError, Unreachable
from pgherd.kube.client import Selection
from pgherd.kube.resources import NAMESPACES, POSTGRESQLS
from pgherd.plan.deletion.preview import CLAIM, SECRET
from pgjobs.keys import CLONE_UNTIL

DRIFT = {
    Outcome.KEPT: "is in no file, and stays",
    Outcome.OVERWRITTEN: "was set outside the files; pgherd apply overwrites it only with --force-conflicts",
    Outcome.REMOVED: "is in no file, and will be removed",
}


async def preview(
    invocation: Invocation, name: str, files: Sequence[str], options: PlanOptions, *, prune: bool = False
) -> bool:
    """Print the steps that applying these files would cause. Returns True if there are any.

    A ``name`` selects one cluster. With ``prune``, live clusters that are in no file count as deleted. If a cluster
    is refused, held back or unreadable, raises PgherdError after printing, so that scripts can tell that from
    "nothing to do".
    """
    declared = _declared_namespaces(files)
    manifests = [] if prune and declared and _lacks_clusters(files) else _manifests(files, name)
    is_inventory = prune or (not name and any(Path(file).is_dir() for file in files))
    is_single = len(manifests) == 1 and not is_inventory
    entries = []
    async with invocation.session() as session:
        manifests = [_placed(one, invocation.namespace_of(one, session.namespace)) for one in manifests]
        for manifest in manifests:
            place = session.in_namespace(manifest["metadata"]["namespace"])
            entry = FilePlan(f"{place.namespace}/{manifest['metadata']['name']}", in_files=True)
            with _recording_errors(entry, raises=is_single):
                entry.plan = await _plan(place, manifest, declared, options)
            entries.append(entry)
            _print(session, entry, options)
        for place, missing in await _in_no_file(session, manifests, declared, prune=prune) if is_inventory else ():
            entry = FilePlan(f"{place.namespace}/{missing}", in_files=False)
            if prune:
                with _recording_errors(entry):
                    entry.deletion = await _deletion(place, missing, options)
            entries.append(entry)
            _print(session, entry, options)
    output.result(entries[0].plan if is_single else entries, options.form)
    _require_success(entries)
    plans = [entry.plan for entry in entries if entry.plan]
    deletes = any(entry.deletion for entry in entries)
    return deletes or any(plan.steps or plan.ends_deletion_protection for plan in plans)


def _manifests(files: Sequence[str], name: str) -> list[dict[str, Any]]:
    """Load the manifests. Raises PgherdError with the line and fix of each error that would stop an apply."""
    manifests = postgresqls(files)
    chosen = [one for one in manifests if name in ("", (one.content.get("metadata") or {}).get("name"))]
    if not chosen:
        raise PgherdError(f"{', '.join(files)}: contains no postgresql {name}. Check the name and the file")
    faults = []
    for one in chosen:
        found = validate_object(one.document, created=True)
        if found.faults:
            faults += [f"\n  {one.place(fault)}: {fault}" for fault in found.faults]
            # A misspelt field is only a warning, but it explains why another one is missing.
            faults += [f"\n  {one.place(fault)}: warning: {fault}" for fault in found.warnings]
    if faults:
        raise PgherdError(f"cannot preview an invalid manifest:{''.join(faults)}")
    return [one.content for one in chosen]


def _lacks_clusters(files: Sequence[str]) -> bool:
    """True if the files have no cluster, not even one with a misspelled kind."""
    found = (one for file in files_of(files) for one in objects(file))
    return not any(one.kind == POSTGRESQLS.kind or type_fault(one.content) for one in found)


def _declared_namespaces(files: Sequence[str]) -> set[str]:
    """The names of the Namespace objects in the files."""
    found = (one.content for file in files_of(files) for one in objects(file) if one.kind == NAMESPACES.kind)
    sections = (one["metadata"] for one in found if isinstance(one.get("metadata"), Mapping))
    return {str(metadata["name"]) for metadata in sections if metadata.get("name")}


def _placed(manifest: Mapping[str, Any], namespace: str) -> dict[str, Any]:
    written = as_written(manifest)
    written["metadata"]["namespace"] = namespace
    return written


@contextmanager
def _recording_errors(entry: FilePlan, *, raises: bool = False) -> Iterator[None]:
    """Record an error in the entry, so that the other clusters still get their plans."""
    try:
        yield
    except PgherdError as error:
        if raises or isinstance(error, Unreachable):
            raise
        entry.error = explained(error)


async def _plan(session: Session, manifest: Mapping[str, Any], declared: set[str], options: PlanOptions) -> ClusterPlan:
    is_new = session.namespace in declared and await _lacks_namespace(session)
    scenario = Scenario(manifest=manifest, now=options.now, new_namespace=is_new)
    plan = await read_plan(session, manifest["metadata"]["name"], options, scenario)
    if is_new:
        plan = replace(
            plan,
            notes=(*plan.notes, f"the namespace {session.namespace} is created first"),
            not_tried=(*plan.not_tried, "the API server checks the manifest only when its namespace exists"),
        )
    return replace(plan, drift=tuple(await drift_of(session.kube, manifest)))


async def _lacks_namespace(session: Session) -> bool:
    try:
        return await session.kube.find(NAMESPACES.at("", session.namespace)) is None
    except Forbidden:
        return False  # the dry run of the manifest reports a missing one


async def _in_no_file(
    session: Session, manifests: Sequence[Mapping[str, Any]], declared: set[str], *, prune: bool
) -> list[tuple[Session, str]]:
    """The live clusters that the files lack, in the namespaces of the files. Temporary clones never have a file."""
    written = {(one["metadata"]["namespace"], one["metadata"]["name"]) for one in manifests}
    missing = []
    for namespace in sorted(declared | {namespace for namespace, _ in written}):
        try:
            clusters = await session.kube.list(POSTGRESQLS, Selection(namespace))
        except Forbidden as refusal:
            if prune:
                raise
            session.unread.add(f"the clusters of namespace {namespace} that are in no file", refusal)
            continue
        live = (cluster.metadata for cluster in clusters)
        names = (one.name for one in live if not one.deleting and CLONE_UNTIL not in one.annotations)
        missing += [(session.in_namespace(namespace), name) for name in names if (namespace, name) not in written]
    return missing


async def _deletion(session: Session, name: str, options: PlanOptions) -> PlannedDeletion:
    outlook = await outlook_of(session, name, options.configuration)
    data = [one for one in outlook.goes if one.partition("/")[0] in (CLAIM, SECRET)]
    held = [outlook.blocked] if outlook.blocked else []
    return PlannedDeletion(
        deletes=tuple(one for one in outlook.goes if one not in data),
        may_delete=tuple(data),
        held_back=tuple(HeldBack(blocked.what, blocked.because) for blocked in held),
    )


def _print(session: Session, entry: FilePlan, options: PlanOptions) -> None:
    if options.form.for_programs:
        return
    cluster, plan, deletion = entry.cluster, entry.plan, entry.deletion
    if entry.error:
        output.say(f"{cluster}: no plan")
        output.say(f"error       {entry.error}", style="red")
    elif plan:
        show_plan(session, plan, options)
        for field in plan.drift:
            output.verbatim(f"live field  {field.path}: {field.live} {DRIFT[field.outcome]}", style="yellow")
    elif deletion:
        output.say(f"{cluster}: delete the cluster, which is in no file", style="bold")
        for name in deletion.deletes:
            output.say(f"delete      {name}")
        for name in deletion.may_delete:
            output.say(f"may delete  {name}")
        output.say(f"The database stops. {ONLY_COPY_STAYS}")
        for blocked in deletion.held_back:
            output.say(f"held back   {blocked.what}: {blocked.because}", style="yellow")
    else:
        output.say(f"{cluster}: is in no file; --prune previews its deletion", style="yellow")


def _require_success(entries: Sequence[FilePlan]) -> None:
    """Raise PgherdError if a cluster would be refused or held back, or has no plan."""
    plans = [entry.plan for entry in entries if entry.plan]
    failures: dict[str, Sequence[ClusterPlan | FilePlan]] = {
        "the operator would refuse {} and change nothing": [plan for plan in plans if plan.refused],
        "changes are held back for {}": [plan for plan in plans if plan.is_held_back],
        "the deletion is held back for {}": [one for one in entries if one.deletion and one.deletion.held_back],
        "the preview is incomplete for {}": [entry for entry in entries if entry.error],
    }
    sentences = [text.format(", ".join(one.cluster for one in found)) for text, found in failures.items() if found]
    if sentences:
        raise PgherdError("; ".join(sentences))
