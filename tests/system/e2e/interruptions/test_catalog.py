"""Each action, step and journal phase in the code has a place in the judge, or a reason why not."""

from __future__ import annotations

import ast
import importlib
from collections.abc import Iterator
from pathlib import Path

import pytest

import pgherd.plan.operations
from pgherd.fields.operation_kinds import KINDS
from pgherd.fields.operation_stages import STAGES, stage_of
from pgherd.plan.operations.operations import PLANNERS
from pgherd_instance.generations import journal
from tests.system.e2e.interruptions.cells import CELLS, GUARANTEED
from tests.system.e2e.interruptions.faults import CANCELLED, LOST_VOLUME, OPERATOR_STOPPED, REPLICA_AWAY, Fault
from tests.system.e2e.interruptions.operations import (
    ACTIONS_LEFT_OUT,
    JOURNAL_LEFT_OUT,
    OPERATIONS,
    STEPS_LEFT_OUT,
    Operation,
)

JUDGED = {operation.action for operation in OPERATIONS} - {""}
PHASES = [phase for operation in OPERATIONS for phase in operation.phases]


def test_each_action_is_judged() -> None:
    assert sorted([*JUDGED, *ACTIONS_LEFT_OUT]) == sorted(KINDS), "To fix: add it to operations.py"


def test_each_step_is_a_phase() -> None:
    placed = {phase.step for phase in PHASES if phase.step} | STEPS_LEFT_OUT.keys()
    assert set(steps_in_the_code()) == placed, "To fix: add step(NAME) to its operation in operations.py"


def test_each_phase_of_the_journal_is_a_phase() -> None:
    assert {phase.journal for phase in PHASES if phase.journal} | JOURNAL_LEFT_OUT.keys() == set(journal.Phase)


def test_each_phase_has_a_cell_with_its_own_name() -> None:
    names = [f"{operation.name}/{phase.name}" for operation in OPERATIONS for phase in operation.phases]
    assert sorted(names) == sorted({name.rpartition("/")[0] for name in CELLS})
    assert CELLS.keys() >= set(GUARANTEED)


def test_the_primary_loses_its_volume_in_each_stage() -> None:
    """The three rollbacks count as one."""

    def kind(operation: Operation) -> str:
        return operation.action if operation.action == "Revert" else operation.name

    stages = {(kind(one), stage.name) for one in OPERATIONS if one.is_done for stage in STAGES[one.action]}
    cells = (CELLS[name] for name in GUARANTEED)
    assert {(kind(one.operation), one.phase.stage) for one in cells if one.fault is LOST_VOLUME} >= stages
    assert {name for name, _ in stages} == {"upgrade", "logical-upgrade", "restore", "Revert", "move"}


@pytest.mark.parametrize("fault", [REPLICA_AWAY, OPERATOR_STOPPED, CANCELLED], ids=lambda fault: fault.name)
def test_each_kind_of_stage_meets_the_fault(fault: Fault) -> None:
    kinds = {stage for operation in OPERATIONS if operation.is_done for stage in STAGES[operation.action]}
    cells = (CELLS[name] for name in GUARANTEED if CELLS[name].phase.stage)
    assert {stage_of(one.operation.action, one.phase.stage) for one in cells if one.fault is fault} == kinds


def steps_in_the_code() -> Iterator[str]:
    """Yield the name of each ``OperationStep``, except in modules that plan only actions that are left out."""
    left_out = {PLANNERS[one].__module__ for one in ACTIONS_LEFT_OUT} - {PLANNERS[one].__module__ for one in JUDGED}
    for file in Path(pgherd.plan.operations.__file__).parent.glob("*.py"):
        if (module := f"pgherd.plan.operations.{file.stem}") not in left_out:
            yield from _StepNames(file, module).all()


class _StepNames:
    """Reads the names of steps from a module's source. The variable parts of a name become ``*``."""

    def __init__(self, file: Path, module: str) -> None:
        self._constants = vars(importlib.import_module(module))
        nodes = ast.walk(ast.parse(file.read_text()))
        self._functions = {node.name: node for node in nodes if isinstance(node, ast.FunctionDef)}

    def all(self) -> Iterator[str]:
        for function in self._functions.values():
            for call in ast.walk(function):
                if isinstance(call, ast.Call) and ast.unparse(call.func) == "OperationStep":
                    (name,) = (one.value for one in call.keywords if one.arg == "name")
                    yield from self._values(name, function)

    def _text(self, part: ast.expr) -> str:
        match part:
            case ast.Constant(value=str(text)):
                return text
            case ast.FormattedValue(value=ast.Name(id=name)) if name in self._constants:
                return str(self._constants[name])
        return "*"

    def _values(self, node: ast.expr, function: ast.FunctionDef) -> list[str]:
        match node:
            case ast.Constant(value=str(text)):
                return [text]
            case ast.JoinedStr(values=parts):
                return ["".join(map(self._text, parts))]
            case ast.Name(id=name) if name in self._constants:
                return [self._constants[name]]
            case ast.Name(id=name) if name in (one.arg for one in function.args.args):
                return []  # The caller's own step has this name too.
            case ast.Name(id=name):
                assigned = (one for one in ast.walk(function) if isinstance(one, ast.Assign))
                (value,) = (one.value for one in assigned if ast.unparse(one.targets[0]) == name)
                return self._values(value, function)
            case ast.Call(func=ast.Name(id=name)) if name in self._functions:
                return self._values(self._functions[name].body[-1].value, self._functions[name])
        raise AssertionError(f"the name of a step is not readable: {ast.unparse(node)}")
