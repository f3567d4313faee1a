"""Each label and annotation is declared once, in :mod:`pgjobs.keys`."""

from __future__ import annotations

import ast
import re
from collections import Counter
from pathlib import Path

from pgjobs import MIGRATE, RESTORE, TRANSFER, annotation_of, keys

SOURCES = Path(keys.__file__).parents[1]
DECLARED = [one.key for one in keys.DECLARATIONS]
OTHER_NAMES = {"pgherd.io/v1alpha1", "pgherd.io/login"}
"""An API version and the name of a signer."""
KEY = re.compile("|".join([r"pgherd\.io/[\w-]*", *(re.escape(key) for key in DECLARED)]))


def spelled_keys(source: str) -> set[str]:
    """Return the keys in the strings of a module. Docstrings and Markdown's code spans may mention them."""
    nodes = list(ast.walk(ast.parse(source)))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    texts = (node.value for node in nodes if isinstance(node, ast.Constant) and node not in docstrings)
    code = (re.sub("`[^`]*`", "", text) for text in texts if isinstance(text, str))
    return {key for text in code for key in KEY.findall(text)} - OTHER_NAMES


def test_no_other_module_spells_a_key() -> None:
    texts = {path: path.read_text() for path in SOURCES.rglob("*.py") if path != Path(keys.__file__)}
    spelled = {str(path): spelled_keys(text) for path, text in texts.items() if KEY.search(text)}
    assert {path: found for path, found in spelled.items() if found} == {}


def test_the_search_finds_literals_and_patterns() -> None:
    source = '"""pgherd.io/a"""\nB = "pgherd.io/b"\nC = f"pgherd.io/{B}"\nD = {"critical-operation": "true"}'
    assert spelled_keys(source) == {"pgherd.io/b", "pgherd.io/", "critical-operation"}


def test_no_key_is_declared_twice() -> None:
    assert [key for key, count in Counter(DECLARED).items() if count > 1] == []


def test_the_reports_of_jobs_are_declared() -> None:
    assert {annotation_of(kind) for kind in (RESTORE, TRANSFER, MIGRATE)} <= set(DECLARED)
