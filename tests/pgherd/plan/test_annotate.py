"""Each step that changes only annotations comes from :mod:`pgherd.plan.annotate`."""

from __future__ import annotations

import ast
from pathlib import Path

from pgherd.facts.objects.config_and_storage import PersistentVolumeClaim
from pgherd.facts.objects.metadata import Metadata
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.plan import annotate as module
from pgherd.plan.annotate import annotate
from pgherd.plan.stopping.start_mark import MarkStart

SOURCES = Path(module.__file__).parents[1]
METADATA = Metadata(namespace="shop", name="acid-a", uid="first", resource_version="7")


def annotating_calls(source: str) -> list[str]:
    """Return the classes that are called with a ``patch`` of annotations alone."""
    calls = (node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Call))
    found = []
    for call in calls:
        match [one.value for one in call.keywords if one.arg == "patch"]:
            case [ast.Dict([ast.Constant("metadata")], [ast.Dict([ast.Constant("annotations")])])]:
                found.append(ast.unparse(call.func))
    return found


def test_no_other_module_builds_a_patch_of_annotations() -> None:
    texts = {str(path.relative_to(SOURCES)): path.read_text() for path in SOURCES.rglob("*.py")}
    calls = {name: annotating_calls(text) for name, text in texts.items() if "patch=" in text}
    assert {name: found for name, found in calls.items() if found} == {
        "plan/annotate.py": ["step"],
        # This step also writes to etcd, and notifies the members.
        "plan/operations/switch.py": ["NameData"],
    }


def test_a_step_requires_the_uid_of_the_observed_object() -> None:
    step = annotate(PostgresqlResource(metadata=METADATA), {"note": None}, "it is outdated", "clear the note")
    assert (step.subject, step.namespace, step.uid, step.resource_version) == ("postgresql/acid-a", "shop", "first", "")
    assert step.patch == {"metadata": {"annotations": {"note": None}}}


def test_a_step_has_its_own_class_and_the_version_on_request() -> None:
    claim = PersistentVolumeClaim(metadata=METADATA)
    step = annotate(claim, {"note": "a"}, "it starts", "mark the start", step=MarkStart, if_unchanged=True)
    assert isinstance(step, MarkStart)
    assert (step.kind, step.uid, step.resource_version) == ("PersistentVolumeClaim", "first", "7")
