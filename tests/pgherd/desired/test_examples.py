"""The worked examples of the specification (spec objects 17 to 19), object by object."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
import yaml

from pgherd.desired.children import desired_children
from pgherd.desired.manifest import revealed
from pgherd.desired.pods.statefulset import desired_statefulset
from pgjobs.keys import INHERITANCE
from tests.pgherd.desired.contexts import context
from tests.pgherd.desired.examples import EXAMPLES, example_b, example_c
from tests.pgherd.desired.golden.files import BEYOND, identity, objects
from tests.pgherd.desired.golden.normalise import normalised

MINIMAL = Path(__file__).parents[3] / "examples/minimal.yaml"

CASES = [(example, name) for example in EXAMPLES for name in objects(example)]


@pytest.mark.parametrize(("example", "name"), CASES)
def test_each_object_matches_the_zalando_operator(example: str, name: str) -> None:
    children = {identity(child): child for child in desired_children(EXAMPLES[example]())}
    children[name]["metadata"].get("annotations", {}).pop(INHERITANCE, None)
    assert normalised(children[name]) == normalised(objects(example)[name])


@pytest.mark.parametrize("example", EXAMPLES)
def test_no_object_is_missing_or_extra(example: str) -> None:
    assert sorted(map(identity, desired_children(EXAMPLES[example]()))) == sorted([*objects(example), *BEYOND[example]])


def environment(statefulset: dict[str, Any]) -> list[dict[str, Any]]:
    variables = statefulset["spec"]["template"]["spec"]["containers"][0]["env"]
    return [{key: value for key, value in variable.items() if value != ""} for variable in variables]


@pytest.mark.parametrize("example", EXAMPLES)
def test_the_environment_matches_the_zalando_operator_in_text_and_order(example: str) -> None:
    """Stricter than semantic identity: order matters for ``$(NAME)``, and the dynamic configuration for a bootstrap."""
    ctx = EXAMPLES[example]()
    expected = objects(example)[f"StatefulSet/{ctx.name}"]
    assert environment(revealed(desired_statefulset(ctx))) == environment(expected)


def test_order_of_creation() -> None:
    kinds = [child["kind"] for child in desired_children(example_c())]
    assert kinds[:3] == ["Endpoints", "Service", "Service"]
    assert kinds.index("Secret") < kinds.index("StatefulSet")
    names = [identity(child) for child in desired_children(example_b())]
    assert names.index("Secret/acid-shop-pooler-u") < names.index("Deployment/acid-shop-pooler")


def test_the_minimal_example() -> None:
    ctx = context(yaml.safe_load(MINIMAL.read_text(encoding="utf-8")))
    suffix = "acid-minimal-cluster.credentials.postgresql.acid.zalan.do"
    assert [identity(child) for child in desired_children(ctx)] == [
        "Service/acid-minimal-cluster",
        "Service/acid-minimal-cluster-repl",
        f"Secret/postgres.{suffix}",
        f"Secret/standby.{suffix}",
        f"Secret/foo-user.{suffix}",
        f"Secret/zalando.{suffix}",
        "PodDisruptionBudget/postgres-acid-minimal-cluster-pdb",
        "PodDisruptionBudget/postgres-acid-minimal-cluster-critical-op-pdb",
        "StatefulSet/acid-minimal-cluster",
    ]
    assert {child["metadata"]["namespace"] for child in desired_children(ctx)} == {"default"}
