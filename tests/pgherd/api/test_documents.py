"""Documentation generated from the models: explanations, pages, examples, editor schemas."""

from __future__ import annotations

from typing import Any

import jsonschema_rs
import pytest
import yaml

from pgherd.api.conditions import ConditionType, Reason
from pgherd.api.configuration.configmap import parse_configmap
from pgherd.api.configuration.crd_form import parse_operator_configuration
from pgherd.api.configuration.options import all_options
from pgherd.api.crd import crds
from pgherd.api.manifest.inherited import MEANINGS, OPTIONS
from pgherd.api.manifest.postgres_database import parse_postgres_database
from pgherd.api.manifest.postgres_team import parse_postgres_team
from pgherd.api.manifest.postgresql import parse_postgresql
from pgherd.api.manifest.unknown_keys import unknown_keys
from pgherd.api.reference.docs import annotated_example, compatibility_page, json_schema, reference_page, walk
from pgherd.api.reference.fields import option_defaults, schemas
from pgherd.conditions.table import CONDITIONS
from pgherd.fields.costs import Cost, cost_of, costs
from pgherd.fields.explanation import explain
from tests.pgherd.api.manifests import full, minimal
from tests.pgherd.api.nodes import flatten, reference_fields
from tests.pgherd.api.scripts import ROOT, script

PARSERS: dict[str, Any] = {
    "postgresql": parse_postgresql,
    "OperatorConfiguration": parse_operator_configuration,
    "PostgresTeam": parse_postgres_team,
    "PostgresDatabase": parse_postgres_database,
}
FIELDS = {path for path, _, _ in walk(schemas()["postgresql"][0])}


def test_explanation_of_a_field() -> None:
    found = explain("postgresql.spec.patroni.ttl")
    assert (found.path, found.type, found.required, found.cost) == (
        "postgresql.spec.patroni.ttl",
        "integer",
        False,
        Cost.RELOAD,
    )
    assert found.default == "the image's default, 30 seconds"


def test_the_default_of_a_field_is_the_effective_option() -> None:
    config = parse_configmap({"docker_image": "mine:1"})
    found = explain("pg.spec.dockerImage", option_defaults(config))
    assert found.default == "mine:1"
    assert found.origin == "option docker_image of the operator configuration (given)"
    assert found.cost is Cost.ROLLING_UPDATE


@pytest.mark.parametrize("path", ["workers", "configuration.workers", "opconfig.configuration.workers"])
def test_ways_to_name_an_option(path: str) -> None:
    found = explain(path)
    assert (found.path, found.default) == ("OperatorConfiguration.configuration.workers", "8")
    assert found.rules == ("at least 1",)


@pytest.mark.parametrize(
    ("path", "whole"),
    [
        ("volume.size", "spec.volume.size"),
        ("postgresql.parameters", "spec.postgresql.parameters"),
        ("postgresql.spec.volume", "spec.volume"),
    ],
)
def test_a_field_has_the_name_that_set_takes(path: str, whole: str) -> None:
    assert explain(path).path == f"postgresql.{whole}"


def test_explanations_through_lists_and_maps() -> None:
    assert explain("spec.sidecars[0].image").type == "string"
    assert explain('pg.spec.users["a.b"]').type == "map of list of string"
    assert explain("pg.spec.postgresql.parameters.max_connections").type == "string"
    assert "one of 12, 13" in explain("pg.spec.postgresql.version").rules[0]
    assert explain("pg.spec.resources").fields == {"limits": "object", "requests": "object"}


@pytest.mark.parametrize(
    ("path", "words"),
    [("pg.spec.patroni.tll", "did you mean ttl?"), ("nothing", "begin with postgresql"), ("", "begin with postgresql")],
)
def test_unknown_paths(path: str, words: str) -> None:
    with pytest.raises(KeyError) as caught:
        explain(path)
    assert words in str(caught.value)


@pytest.mark.parametrize("kind", PARSERS)
def test_everything_can_be_explained(kind: str) -> None:
    for path, _, _ in walk(schemas()[kind][0]):
        assert explain(f"{kind}.{path}").path == f"{kind}.{path}"


def test_tables_name_fields_that_exist() -> None:
    assert set(costs()) <= FIELDS | set(all_options()) | {"major_version_upgrade"}
    assert {path for path in OPTIONS if path not in FIELDS} == set()
    assert {path for path in MEANINGS if path not in FIELDS} == set()
    assert set(OPTIONS.values()) <= set(all_options())


def test_costs_are_those_that_the_planner_computes() -> None:
    """Checks two costs that were once documented wrongly, and that an object costs as much as its costliest field."""
    assert cost_of("spec.patroni.pg_hba") is Cost.BY_IMAGE
    assert cost_of("spec.teamId") is Cost.ROLLING_UPDATE
    assert (cost_of("spec.volume.size"), cost_of("spec.volume")) == (Cost.NOTHING, Cost.ROLLING_UPDATE)
    assert cost_of("spec.sidecars.image") is Cost.ROLLING_UPDATE


def test_field_defaults_use_the_same_options_as_the_zalando_operator() -> None:
    for path, record in reference_fields().items():
        default = record["default"] or ""
        # That option applies only to existing poolers, because transaction mode changes what SQL means.
        if default.startswith("option ") and path != "spec.connectionPooler.mode":
            ours = OPTIONS[path.replace("[]", "").replace("{}", "")]
            assert ours.rsplit(".", 1)[-1] == default.removeprefix("option ")


@pytest.mark.parametrize("kind", PARSERS)
def test_annotated_examples_are_valid_and_complete(kind: str) -> None:
    document = yaml.safe_load(annotated_example(kind))
    PARSERS[kind](document)
    assert unknown_keys(document, kind) == []
    keys = {key for one in ("spec", "configuration") for key in document.get(one, {})}
    schema = schemas()[kind][0]["properties"]
    desired = set(schema.get("spec", schema.get("configuration"))["properties"])
    removed = {"init_containers", "pod_priority_class_name", "useLoadBalancer", "replicaLoadBalancer"}
    assert desired - keys <= {*removed, "clientCertificates", "builtinLocale"}, "these exclude a field of the example"


@pytest.mark.parametrize("kind", PARSERS)
def test_reference_pages_name_every_field(kind: str) -> None:
    page = reference_page(kind)
    for path, _, _ in walk(schemas()[kind][0]):
        if path.startswith(("spec", "configuration")):
            assert f"| `{path}` |" in page
    assert all(line.replace(r"\|", "").count("|") == 6 for line in page.splitlines() if line.startswith("| `"))


def test_compatibility_page_lists_every_field_and_option() -> None:
    page = compatibility_page()
    assert "| `spec.postgresql.version` | [differs](#differences) | 12 to 19 |" in page
    assert "| `timeouts.ready_wait_interval` | no effect | as in the Zalando operator |" in page
    assert "| `kubernetes.secret_name_template` | [differs](#differences) | the default of the schema |" in page
    assert "| `scalyr.scalyr_image` | supported | deprecated |" in page
    assert "understood" not in page
    for path in FIELDS:
        assert not path.startswith("spec") or f"| `{path}` |" in page
    for path in all_options():
        assert f"| `{path}` |" in page


@pytest.mark.parametrize("kind", PARSERS)
def test_editor_schemas_accept_examples_and_mark_unknown_keys(kind: str) -> None:
    validator = jsonschema_rs.validator_for(json_schema(kind))
    document = yaml.safe_load(annotated_example(kind))
    assert [str(error) for error in validator.iter_errors(document)] == []
    top = "configuration" if kind == "OperatorConfiguration" else "spec"
    document[top]["made_up"] = 1
    assert not validator.is_valid(document)


def test_editor_schema_and_manifests() -> None:
    validator = jsonschema_rs.validator_for(json_schema("postgresql"))
    assert validator.is_valid(minimal())
    assert validator.is_valid(full())
    assert not validator.is_valid(minimal(numberOfInstances="2"))
    assert not validator.is_valid({"spec": minimal()["spec"]})


def test_every_reason_belongs_to_a_condition() -> None:
    assert set(CONDITIONS) == set(ConditionType)
    assert {reason for one in CONDITIONS.values() for reason in one.reasons} == set(Reason)


def test_descriptions_do_not_cite_the_specification() -> None:
    for crd in crds():
        for path, node in flatten(crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]).items():
            assert "spec api" not in node.description, path


def test_written_pages_are_up_to_date() -> None:
    """The documents are generated here instead of during collection, because that takes a second per worker."""
    documents = script("reference_docs").documents()
    old = [file for file, text in documents.items() if (ROOT / file).read_text() != text]
    assert old == [], "run hack/generators/reference_docs.py"
