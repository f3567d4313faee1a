"""``pgherd apply``: validates manifests locally, then sends them to the API server.

On a terminal, each cluster's forecast is shown first, and changes that affect clients need confirmation. The request
carries the resourceVersion of that forecast, so only the change that was shown is applied.

Errors of the API server are printed verbatim. Errors that only the operator would report also stop the command, unless
``--anyway`` is given. Warnings never do.
"""

from __future__ import annotations

import re
import sys
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass
from itertools import chain
from typing import Any

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.cli.arguments import TIMEOUT
from pgherd.cli.changes.awaiting import await_changes, record
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.output import Format, note, results, say
from pgherd.client.manifests.apply import as_written, present_version, send
from pgherd.client.manifests.files import files_of, objects
from pgherd.client.manifests.line_numbers import Document
from pgherd.client.manifests.validation import Validation, validate_object
from pgherd.client.objects import controller_id
from pgherd.client.operations.windows import open_window_annotation
from pgherd.client.results.changes import ObjectChange, Outcome
from pgherd.client.session import Session
from pgherd.client.settings import readable
from pgherd.errors import Fault, PgherdError
from pgherd.facts.objects.differences import differences
from pgherd.facts.objects.merge_patch import merge_patch
from pgherd.kube.resources import NAMESPACES, POSTGRESQLS, resource_of

REQUIRED = ("", "apiVersion", "kind", "metadata.name")
"""Fields without which no request can be built."""
AS_IN_KUBECTL = {Outcome.CREATED: "created", Outcome.CHANGED: "configured", Outcome.UNCHANGED: "unchanged"}


@dataclass(frozen=True)
class ApplyOptions:
    """Options of ``apply``. With ``now``, the change does not wait for a maintenance window."""

    force_conflicts: bool = False
    dry_run: bool = False
    anyway: bool = False
    yes: bool = False
    now: bool = False
    wait: bool = False
    timeout: float = TIMEOUT
    form: Format = Format.TABLE


async def apply(invocation: Invocation, files: list[str], options: ApplyOptions) -> None:
    """Validate and apply the files in order, but Namespaces first.

    A directory stands for all manifests in it.
    """
    with results(options.form, as_array=True) as recorded:
        async with invocation.session() as session:
            made = [record(recorded, one) async for one in _apply_files(session, files_of(files), options, invocation)]
        if options.wait:
            clusters = [one for one in made if one.kind == POSTGRESQLS.kind]
            await await_changes(invocation, clusters, options.timeout, recorded)


async def apply_file(session: Session, file: str, options: ApplyOptions, invocation: Invocation = Invocation()) -> None:
    """Apply one file. If any object in it has an error, nothing is sent."""
    async for _ in _apply_files(session, [file], options, invocation):
        pass


async def _apply_files(
    session: Session, files: list[str], options: ApplyOptions, invocation: Invocation
) -> AsyncIterator[ObjectChange]:
    """Validate each file as late as possible, because an earlier one can change the operator's configuration."""
    with_namespaces = [file for file in files if any(one.kind == NAMESPACES.kind for one in objects(file))]
    validated = {file: await _validated(session, file, options, invocation) for file in with_namespaces}
    absent = set()
    for manifest in chain.from_iterable(validated.values()):
        if manifest["kind"] == NAMESPACES.kind:
            if options.dry_run and await session.kube.find(NAMESPACES.of(manifest)) is None:
                absent.add(manifest["metadata"]["name"])
            yield await _send(session, manifest, options)
    for file in files:
        for manifest in validated.get(file) or await _validated(session, file, options, invocation):
            if manifest["metadata"].get("namespace") in absent:
                ref = resource_of(str(manifest["kind"])).of(manifest)
                say(f"{ref.resource}/{ref.name} created (dry run; unchecked, because its namespace is new)")
                yield ObjectChange(ref.namespace, ref.name, Outcome.CREATED, manifest["kind"], dry_run=True)
            elif manifest["kind"] != NAMESPACES.kind:
                yield await _apply_object(session, manifest, options)


async def _validated(
    session: Session, file: str, options: ApplyOptions, invocation: Invocation
) -> list[dict[str, Any]]:
    """Return the objects of a file as they are sent. Prints its errors, and raises PgherdError if they stop it."""
    contents = objects(file)
    source = "standard input" if file == "-" else file
    if not contents:
        raise PgherdError(f"{source}: contains no object. See examples/minimal.yaml for a manifest")
    wrong, nameless = False, False
    for one in contents:
        config = await _configuration(session, one.content)
        result = check(one.document, config)
        if result.faults or result.skipped:
            stored = await _stored(session, one.content, invocation)
            result = result if stored is None else _new(one.document, stored, config)
        for fault in result.warnings:
            note(f"{one.place(fault)}: warning: {fault}", style="yellow")
        for fault in (*result.faults, *result.skipped):
            note(f"{one.place(fault)}: {fault}", style="red")
        wrong = wrong or bool(result.faults or result.skipped)
        nameless = nameless or any(map(_is_missing, result.faults))
    if nameless or (wrong and not options.anyway):
        raise PgherdError(
            f"{source}: nothing was sent. Fix the errors above{'' if nameless else ', or send it with --anyway'}"
        )
    return [_complete(session, one.content, invocation) for one in contents]


async def _apply_object(session: Session, manifest: dict[str, Any], options: ApplyOptions) -> ObjectChange:
    """Send one object. On a terminal, a cluster's forecast comes first."""
    if options.now and manifest["kind"] == POSTGRESQLS.kind:
        manifest["metadata"]["annotations"] = {
            **(manifest["metadata"].get("annotations") or {}),
            **open_window_annotation(),
        }
    if manifest["kind"] == POSTGRESQLS.kind and sys.stdin.isatty() and not options.dry_run and not options.yes:
        manifest = await _shown(session, manifest)
    return await _send(session, manifest, options)


def check(document: Document, config: OperatorConfiguration | None = None) -> Validation:
    """Validate a document offline. For foreign kinds, check only that they can be sent."""
    result = validate_object(document, config)
    if result.faults:
        return result
    obj = document.content
    try:
        resource = resource_of(str(obj["kind"]))
    except PgherdError as error:
        return Validation((Fault("kind", str(error), "apply other kinds with kubectl"),))
    if obj["apiVersion"] != resource.api_version:
        return Validation((Fault("apiVersion", "does not match the kind", f"write {resource.api_version}"),))
    return result


async def _configuration(session: Session, obj: Mapping[str, Any]) -> OperatorConfiguration | None:
    """The configuration of the operator that would manage this object. None unless it is a cluster."""
    metadata = obj.get("metadata") if isinstance(obj, Mapping) else None
    if not isinstance(metadata, Mapping) or obj.get("kind") != POSTGRESQLS.kind:
        return None
    namespace = metadata.get("namespace") or session.namespace
    is_valid = isinstance(namespace, str) and re.fullmatch(r"[a-z0-9-]+", namespace)
    return await readable(session.in_namespace(namespace) if is_valid else session, controller_id(obj))


def _is_missing(fault: Fault) -> bool:
    """True if the error prevents a request. A name that is only invalid for new clusters can still be sent."""
    return fault.path in REQUIRED and (fault.path != "metadata.name" or fault.problem == "is required")


async def _stored(session: Session, obj: Mapping[str, Any], invocation: Invocation) -> dict[str, Any] | None:
    """The cluster that the manifest changes; None for a new one, and for an object that is not a cluster."""
    name = (obj.get("metadata") or {}).get("name")
    if obj.get("kind") != POSTGRESQLS.kind or not isinstance(name, str) or not name:
        return None
    return await session.kube.find(POSTGRESQLS.whole().at(invocation.namespace_of(obj, session.namespace), name))


def _new(document: Document, stored: Mapping[str, Any], config: OperatorConfiguration | None) -> Validation:
    """Validate a change to an existing cluster. Errors that it already has become warnings."""
    found = validate_object(document, config, created=True)
    before = validate_object(Document(stored, {}), config, created=True)
    previous = (*before.faults, *before.skipped)
    known = tuple(fault for fault in (*found.faults, *found.skipped) if fault in previous)
    new, skipped = (tuple(fault for fault in one if fault not in previous) for one in (found.faults, found.skipped))
    return Validation(new, (*known, *found.warnings), found.notes, skipped)


def _complete(session: Session, obj: Mapping[str, Any], invocation: Invocation) -> dict[str, Any]:
    """Add the namespace and remove the server-managed fields."""
    manifest = as_written(obj)
    if resource_of(str(obj["kind"])).namespaced:
        manifest["metadata"]["namespace"] = invocation.namespace_of(obj, session.namespace)
    return manifest


async def _shown(session: Session, manifest: dict[str, Any]) -> dict[str, Any]:
    """Show the forecast and return the manifest to send. Exits if the user declines."""
    from pgherd.cli.changes.plan import PlanOptions, show_scenario
    from pgherd.client.views.preview import Scenario

    namespace, name = manifest["metadata"]["namespace"], manifest["metadata"]["name"]
    ref = POSTGRESQLS.whole().at(namespace, name)
    current = await session.kube.find(ref)
    try:
        plan = await show_scenario(session.in_namespace(namespace), name, PlanOptions(), Scenario(manifest=manifest))
        is_noticed = bool(plan.impacts)
    except PgherdError as error:
        note(f"cannot preview this change: {error}", style="yellow")
        is_noticed = True  # assume the worst
    if current is None:
        return manifest
    if is_noticed:
        confirm(f"Apply it to {namespace}/{name} on {session.server}?", yes=False)
    version = {"resourceVersion": await present_version(session.kube, ref, current)}
    return {**manifest, "metadata": {**manifest["metadata"], **version}}


async def _send(session: Session, manifest: Mapping[str, Any], options: ApplyOptions) -> ObjectChange:
    resource = resource_of(str(manifest["kind"])).whole()
    ref = resource.of(manifest)
    before = await session.kube.find(ref)
    after = await send(session.kube, manifest, force_conflicts=options.force_conflicts, dry_run=options.dry_run)
    changes = differences(resource.kind, before, after) if before else []
    outcome = Outcome.CREATED if before is None else Outcome.CHANGED if changes else Outcome.UNCHANGED
    say(f"{ref.resource}/{ref.name} {AS_IN_KUBECTL[outcome]}{' (dry run)' if options.dry_run else ''}")
    if options.dry_run:
        for change in changes:
            say(f"  {change}")
    patch = merge_patch({"spec": (before or {}).get("spec") or {}}, {"spec": after.get("spec") or {}})
    return ObjectChange(ref.namespace, ref.name, outcome, resource.kind, options.dry_run, tuple(changes), patch=patch)
