"""Examples that cannot run here are validated as far as possible, and are never run by mistake."""

from __future__ import annotations

import contextlib
import re
import subprocess
from pathlib import Path

import pytest

from tests.docs.blocks import blocks
from tests.docs.pages import ROOT
from tests.pgherd.api.scripts import program
from tests.system.manual.reader import Reader
from tests.system.manual.terminal import Terminal

pytestmark = pytest.mark.long


def test_the_chart_accepts_the_values_of_each_helm_command() -> None:
    commands = [line for block in blocks() for line in re.findall(r"^helm .*charts/pgherd.*", block.text, re.MULTILINE)]
    assert commands
    for command in commands:
        values = " ".join(re.findall(r" (?:--set|-f) \S+", command)).replace("$REGISTRY", "registry").split()
        subprocess.run([program("helm"), "template", "charts/pgherd", *values], cwd=ROOT, check=True)


@pytest.mark.parametrize("text", ["destination: s3://shop", "log_s3_bucket: shop", "psql -h old.example.org"])
def test_an_outside_address_must_be_replaced(text: str, tmp_path: Path) -> None:
    with contextlib.closing(Terminal(tmp_path, {}, tmp_path / "transcript")) as shell:
        reader = Reader([], shell)
        with pytest.raises(AssertionError, match="add a replacement"):
            reader.localized(text)
        reader.replacements[text] = "local"
        assert reader.localized(text) == "local"
