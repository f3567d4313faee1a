"""Lets a running migration succeed. The model has no heartbeats, so its guard would otherwise seem to die."""

from __future__ import annotations

from dataclasses import replace

import msgspec

from pgherd.facts.instances import Instance
from pgherd.forecast.world import World
from pgherd.plan.operations.pod_job import is_silent
from pgjobs import MIGRATE, Phase, Report, annotation_of

MIGRATION_REPORT = annotation_of(MIGRATE)


def finish_migrations(world: World) -> None:
    """Call it before the model's clock advances. A guard that is already silent stays so."""

    def is_running(instance: Instance) -> bool:
        report = Report.parse(instance.annotations.get(MIGRATION_REPORT, ""))
        return report is not None and not report.phase.is_final and not is_silent(world.cluster, report)

    if any(map(is_running, world.observed.instances)):
        world.change_instances(lambda instance: _finished(instance) if is_running(instance) else instance)


def _finished(instance: Instance) -> Instance:
    report = msgspec.json.decode(instance.annotations[MIGRATION_REPORT])
    report |= {"phase": Phase.DONE, "message": "once its command has finished"}
    return replace(
        instance, annotations={**instance.annotations, MIGRATION_REPORT: msgspec.json.encode(report).decode()}
    )
