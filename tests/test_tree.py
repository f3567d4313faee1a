"""The tests mirror the sources, and share code only through modules without tests."""

from __future__ import annotations

import ast
from collections import Counter
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
MOST_MODULES = 40
OTHER_FOLDERS = {"support", "system", "docs", "hack"}


def imported_test_files(text: str) -> list[str]:
    """Return the names that lead into a test file."""
    names = []
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Import | ast.ImportFrom):
            package = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
            names += [package + alias.name for alias in node.names]
    return [name for name in names if name.startswith("tests.") and ".test_" in name]


def test_no_module_imports_a_test_file() -> None:
    """To fix: move the shared part to a module beside the test, or to ``tests/support``."""
    texts = {path: path.read_text() for top in ("tests", "benchmarks", "hack") for path in (ROOT / top).rglob("*.py")}
    # Parsing all files would take seconds.
    suspects = {path: text for path, text in texts.items() if "test_" in text.replace("def test_", "")}
    assert [(path, name) for path, text in suspects.items() for name in imported_test_files(text)] == []


@pytest.mark.parametrize("line", ["from tests.a.test_b import c", "from tests.a import test_b", "import tests.test_b"])
def test_each_form_of_import_is_noticed(line: str) -> None:
    assert imported_test_files(line)


def test_each_top_folder_is_named_after_a_package() -> None:
    tops = {path.relative_to(ROOT).parts[1] for path in ROOT.glob("tests/*/**/*.py")}
    assert tops - OTHER_FOLDERS <= {init.parent.name for init in ROOT.glob("src/*/__init__.py")}


def test_no_folder_is_crowded() -> None:
    """To fix: group its files by subject, or merge a small one into its only importer."""
    modules = (path for path in ROOT.glob("src/**/*.py") if path.name != "__init__.py")
    counts = Counter(str(path.parent.relative_to(ROOT / "src")) for path in modules)
    assert {folder: count for folder, count in counts.items() if count > MOST_MODULES} == {}
