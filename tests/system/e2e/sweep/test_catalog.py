"""The sweep leaves out no field, and its judge can say no."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, get_args

from pgherd.api.base import ApiModel
from pgherd.api.manifest.postgresql import schema_faults
from pgherd.api.manifest.spec import PostgresqlSpec
from tests.support.platform.clusters import manifest
from tests.system.e2e.sweep.catalog import EXEMPT, MISTAKES
from tests.system.e2e.sweep.client import Commit
from tests.system.e2e.sweep.judge import names, unforeseen_pauses
from tests.system.e2e.sweep.mistake import Answer


def sections_in(annotation: Any) -> Iterator[type[ApiModel]]:
    if isinstance(annotation, type) and issubclass(annotation, ApiModel):
        yield annotation
    for argument in get_args(annotation):
        yield from sections_in(argument)


def fields_of(model: type[ApiModel], above: str = "") -> Iterator[str]:
    """Yield the path of each field. An object of Kubernetes, such as a probe, is one field."""
    for name, field in model.model_fields.items():
        path, section = f"{above}{field.alias or name}", next(sections_in(field.annotation), None)
        yield from fields_of(section, f"{path}.") if section else [path]


def test_each_field_has_a_mistake_or_a_reason() -> None:
    mistaken = {field for mistake in MISTAKES for field in mistake.fields}
    exempt = {field for fields in EXEMPT.values() for field in fields.split()}
    assert set(fields_of(PostgresqlSpec)) == mistaken | exempt, "To fix: edit MISTAKES or EXEMPT in catalog.py"
    assert mistaken & exempt == set()
    assert len({mistake.name for mistake in MISTAKES}) == len(MISTAKES)


def test_the_schema_stops_only_the_mistakes_that_are_meant_for_it() -> None:
    valid = manifest("acid-shop")
    specs = {one.name: one.filled(CLOSED="1").applied_to(valid["spec"]) for one in MISTAKES}
    stopped = {name for name, spec in specs.items() if schema_faults({**valid, "spec": spec})}
    assert stopped == {one.name for one in MISTAKES if one.answer is Answer.REJECTED}


def test_a_list_of_edited_fields_is_no_answer_without_the_cause() -> None:
    edited = "the last change edited spec.sidecars"
    assert not names(f"starting; {edited}", "sidecars[0].image", "")
    assert not names(f"starting; {edited}", "sidecars[0].image", "ImagePull")
    assert not names("ErrImagePull", "sidecars[0].image", "ImagePull")
    assert names(f"ErrImagePull; {edited}", "sidecars[0].image", "ImagePull")
    assert not names("spec.envFrom[0]: is missing", "env[0]", "")


def test_a_pause_must_be_forecast() -> None:
    forecast = {"steps": [{"impact": "restart of a replica"}, {"impact": "switchover"}], "writePause": 2}
    switchover, hang = Commit(1, 2.0, "connection closed"), Commit(2, 20.0, "")
    assert not unforeseen_pauses([switchover], forecast, timed=True)
    assert unforeseen_pauses([switchover, switchover], forecast, timed=False)
    assert unforeseen_pauses([hang], forecast, timed=True)
    assert not unforeseen_pauses([hang], forecast, timed=False)
