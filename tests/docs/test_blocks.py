"""Each block of a task page is run by ``tests/system/manual``, or has a reason why not."""

from __future__ import annotations

import re
import subprocess

import pytest
import yaml

from tests.docs.blocks import NOT_RUN, PART_OF_A_POD, Block, Kind, Step, blocks, missing_lines
from tests.docs.pages import ROOT
from tests.pgherd.desired.schemas import KUBERNETES_VERSIONS, schema_errors


def test_each_block_is_run_or_has_a_reason() -> None:
    """To fix: see "Run the manual's examples" in docs/develop/testing.md."""
    tests = "".join(file.read_text() for file in ROOT.glob("tests/system/manual/test_*.py"))
    followed = re.findall(r'reading\("(.+?)"', tests)
    to_run = [block for block in blocks() if not block.reason_not_to_run]
    assert [block for block in to_run if not block.steps or block.page not in followed] == []


def test_each_listed_reason_belongs_to_one_block() -> None:
    everything = blocks("docs/.+")
    for page, text in NOT_RUN:
        selected = [block for block in everything if block.page == page and text in block.text]
        assert len(selected) == 1 if text else selected, (page, text)


def test_commands_are_valid_shell() -> None:
    commands = [step.text for block in blocks() for step in block.steps if step.kind is Kind.COMMAND]
    subprocess.run(["bash", "-n"], input="\n".join(commands), text=True, check=True)


def test_parts_of_pods_are_valid() -> None:
    parts = [yaml.safe_load(block.text) for block in blocks() if block.reason_not_to_run == PART_OF_A_POD]
    assert parts
    for part in parts:
        spec = {"containers": [{"name": "shop", "env": part.pop("env", [])}], **part}
        assert schema_errors({"apiVersion": "v1", "kind": "Pod", "spec": spec}, KUBERNETES_VERSIONS[-1]) == []


@pytest.mark.parametrize("command", ["a # b", "a \\\n  b", "a <<'END'\nb\n\nEND", "for a in b; do\n  c\ndone"])
def test_a_command_is_one_step(command: str) -> None:
    step = Step(Kind.COMMAND, command)
    assert Block("", "sh", f"{command}\n# comment\n{command}\n").steps == [step, step]
    assert Block("", "console", f"$ {command}\n$ {command}\nok\n").steps == [step, step, Step(Kind.OUTPUT, "\nok\n")]


@pytest.mark.parametrize(
    ("printed", "missing"),
    [
        ("move-8fe079 copied\n1,200 rows   in 2 min", []),
        ("copied … rows\n…\ndone", []),
        ("copied 3 tables\ndone", ["copied 3 tables"]),
        ("done\ncopied", ["copied"]),
    ],
)
def test_output_may_differ_only_in_numbers_and_omissions(printed: str, missing: list[str]) -> None:
    assert missing_lines(printed, "move-abcdef copied 3 rows in 0.5 s\ndone\n") == missing
