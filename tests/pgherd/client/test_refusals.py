"""No code of the command line or the console hides a refusal of the API server."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from pathlib import Path

from pgherd.client.refusals import explained

SOURCES = Path(__file__).parents[3] / "src/pgherd"
PACKAGES = ("client", "cli", "ui")
COVER_A_REFUSAL = {"Forbidden", "UnknownSettings", "KubernetesError"}
HARMLESS = {
    "cli/changes/plan_files.py:_lacks_namespace": "the dry run of the manifest then reports a missing namespace",
    "client/author.py": "it records the local user's name instead, and nothing depends on it",
    "client/views/preview.py:_children": "it lists the namespace instead, and reads other Secrets by name",
    "client/credentials.py:readable_credentials": "it lists the cluster's namespace instead, or reports that refusal",
    "client/views/cluster_checks.py": "the result of the check says so",
    "client/views/rollouts.py:_version": "a user of one namespace waits for the status alone, as the manual says",
    "client/cluster_pair.py:password_warnings": "its warning says that the passwords were not compared",
    "client/recovery/archive_pod.py": "it only cleans up",
    "client/tenant_secrets.py:tenant_hint": "it prints the command that names the Secret instead",
    "ui/changes.py:follow": "the list of clusters says which namespaces it shows",
}


def hidden_refusals(function: ast.AST) -> Iterator[ast.AST]:
    """Yield the handlers that can catch a 403, and neither raise nor use the error."""
    for node in ast.walk(function):
        is_suppress = isinstance(node, ast.Call) and ast.unparse(node.func).endswith("suppress")
        if is_suppress and _names(node) & COVER_A_REFUSAL:
            yield node
        for handler in node.handlers if isinstance(node, ast.Try) else ():
            if handler.type is not None and _names(handler.type) & COVER_A_REFUSAL:
                if not any(isinstance(inner, ast.Raise) for inner in ast.walk(handler)) and not handler.name:
                    yield handler
                break


def _names(node: ast.AST) -> set[str]:
    return {inner.id for inner in ast.walk(node) if isinstance(inner, ast.Name)}


def test_every_caught_refusal_is_reported() -> None:
    """To fix: raise the error, or add it to ``session.unread``."""
    hidden = {
        f"{file.relative_to(SOURCES)}:{function.name}"
        for package in PACKAGES
        for file in (SOURCES / package).rglob("*.py")
        for function in ast.walk(ast.parse(file.read_text()))
        if isinstance(function, ast.AsyncFunctionDef) and any(hidden_refusals(function))
    }
    assert sorted(place for place in hidden if not place.startswith(tuple(HARMLESS))) == []


def test_only_a_missing_permission_gets_a_fix() -> None:
    quota = 'create Pod a/b: pods "b" is forbidden: exceeded quota: compute (403)'
    assert explained(quota) == quota
    refused = 'User "ann" cannot list resource "events" in API group "" in the namespace "a" (403)'
    assert explained(refused) == f"{refused}. To fix: ask an administrator for this permission"
    assert explained(explained(refused)) == explained(refused)
