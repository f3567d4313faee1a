"""Warnings about what an adopted cluster keeps against its manifest or the configuration."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.desired.context import Context
from pgherd.desired.pods.sidecars import command_digest
from pgherd.errors import Fault
from pgherd.facts.records.inheritance import Kept, given_up
from pgjobs.keys import FOLLOW_CONFIGURATION


def options(ctx: Context) -> Iterator[FieldWarning]:
    for path, value in ctx.kept_options.items():
        shown = str(value).lower() if isinstance(value, bool) else value
        problem = f"is not applied: this cluster keeps {shown}, with which it was adopted"
        fix = f"set the option to that value, or {Kept.OPTIONS.how_to_give_up}"
        yield FieldWarning("OptionKept", Fault(f"configuration.{path}", problem, fix))


def commands(ctx: Context) -> Iterator[FieldWarning]:
    for index, sidecar in enumerate(ctx.postgresql.spec.sidecars or ()):
        ignored = ctx.inherited.ignored_commands.get(sidecar.name or f"sidecar-{index}")
        if ignored == command_digest(sidecar.command or ()):
            problem = "is not applied, because the sidecar ran without it when the cluster was adopted"
            fix = f"remove it, or {Kept.TEMPLATE.how_to_give_up}"
            yield FieldWarning("CommandIgnored", Fault(f"spec.sidecars[{index}].command", problem, fix))


def annotation(ctx: Context) -> Iterator[FieldWarning]:
    for word in given_up(ctx.annotations):
        if word not in tuple(Kept):
            path, fix = f"metadata.annotations[{FOLLOW_CONFIGURATION}]", f"use one or more of {', '.join(Kept)}"
            yield FieldWarning("AnnotationIgnored", Fault(path, "is not known", fix, word))
