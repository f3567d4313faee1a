"""Plans one pass and reports its effects on pods and volumes, with this checkout or with an earlier version.

A release runs this file as a program, with its own source and its own builders of test clusters. It answers one line of
JSON for each line of its input. Both have only plain values, so that they mean the same in every commit.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import Any

Planner = Callable[[str], str]
RELEASES = {"30bddb0": "pgherd.controllers.planning", "01e084f5": "pgherd.planning.passes"}
"""Commit → its module with ``plan_tear_down``."""
KEEP_VOLUMES = {"enable_persistent_volume_claim_deletion": False, "pod_management_policy": "parallel"}


@cache
def plan_pass(question: str, tests: str = "tests.pgherd.", passes: str = "pgherd.planning.passes") -> str:
    """Return the effects of the pass, and the reason why it refuses to start members."""
    asked, worlds = json.loads(question), import_module(f"{tests}plan.worlds")
    members = [worlds.One(**member) for member in asked["members"]]
    if asked["deleted"]:
        seen = worlds.observed(members, metadata=worlds.deleted(), **_surroundings(asked))
        plan = import_module(passes).plan_tear_down(seen, worlds.configuration(**KEEP_VOLUMES), worlds.NOW).plan
    else:
        plan = worlds.plan(members, **_surroundings(asked))
    refusal = "".join(blocked.because for blocked in plan.blocked if blocked.what == "the start of the members")
    return json.dumps({"effects": list(filter(None, map(_effect, plan.effects))), "refusal": refusal})


def _surroundings(asked: dict[str, Any]) -> dict[str, Any]:
    objects = [("PersistentVolumeClaim", f"pgdata-acid-demo-{one}", marks) for one, marks in asked["claims"].items()]
    objects += [("ConfigMap", "acid-demo-config", {"initialize": "7"})] * asked["has_state"]
    extra = [
        {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "annotations": annotations}}
        for kind, name, annotations in objects
    ]
    without = ["StatefulSet/acid-demo"] if asked["replicas"] is None else []
    was = {**asked["spec"], "numberOfInstances": asked["replicas"] or 0, "hibernated": False}
    return {"spec": asked["spec"], "was": was, "options": KEEP_VOLUMES, "extra": extra, "without": without}


def _effect(step: Any) -> list[Any] | None:
    match type(step).__name__, getattr(step, "kind", ""):
        case "PatchObject", "PersistentVolumeClaim" if "annotations" in step.patch["metadata"]:
            return ["annotate", int(step.name[-1]), step.patch["metadata"]["annotations"]]
        case "Switchover", _:
            return ["promote", int(step.candidate[-1])]
        case "Delete", "Pod":
            return ["stop", int(step.name[-1])]
        case "Delete", "StatefulSet":
            return ["scale", None]
        case "Apply", _ if step.manifest["kind"] == "StatefulSet":
            return ["scale", step.manifest["spec"]["replicas"]]
    return None


@contextmanager
def released_planner(commit: str, directory: Path) -> Iterator[Planner]:
    """Unpack a release from Git into ``directory``, and run its planner."""
    command = ["git", "archive", commit, "src", "tests"]
    archive = subprocess.run(command, cwd=Path(__file__).parents[3], capture_output=True, check=True).stdout
    directory.mkdir()
    subprocess.run(["tar", "-x", "-C", directory], input=archive, check=True)
    with subprocess.Popen(
        [sys.executable, "-P", __file__, commit],
        env={**os.environ, "PYTHONPATH": f"{directory / 'src'}:{directory / 'tests'}"},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as process:
        questions, answers = process.stdin, process.stdout
        assert questions is not None
        assert answers is not None
        assert Path(answers.readline()).is_relative_to(directory), "the release must not import this checkout"

        def ask(question: str) -> str:
            print(question, file=questions, flush=True)
            return answers.readline()

        yield ask


if __name__ == "__main__":
    print(import_module("pgherd").__file__, flush=True)  # noqa: T201
    for line in sys.stdin:
        print(plan_pass(line, "", RELEASES[sys.argv[1]]), flush=True)  # noqa: T201
