"""Checks the compatibility page against the code: supported settings are read, and the others are reported."""

from __future__ import annotations

import ast
import re
import typing
from collections import Counter
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

import pytest
from pydantic import BaseModel

from pgherd import api
from pgherd.api.configuration.compat import option_warnings
from pgherd.api.configuration.configmap import parse_configmap
from pgherd.api.configuration.crd_form import parse_operator_configuration
from pgherd.api.configuration.options import all_options
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.api.reference.docs import compatibility_page
from pgherd.api.reference.support import WITHOUT_EFFECT, Support, verdict_of_field, verdict_of_option

SOURCES = Path(api.__file__).parents[1]
DECLARATIONS = {"configuration", "reference", "inherited.py", "faults.py"}
WORDS = re.compile(r"^\| `([^`]+)` \| \[?(supported|differs|no effect)\b", re.MULTILINE)
ROWS = WORDS.findall(compatibility_page())


@cache
def read() -> tuple[frozenset[str], frozenset[str], tuple[re.Pattern[str], ...]]:
    """Return the attributes and strings in the operator's code, including composed ones (``f"enable_{role}_port"``)."""
    attributes: set[str] = set()
    texts: set[str] = set()
    composed: set[str] = set()
    for file in SOURCES.rglob("*.py"):
        parts = file.relative_to(SOURCES).parts
        is_client = parts[0] in ("cli", "client")
        if is_client or (parts[0] == "api" and DECLARATIONS & {*parts}):
            continue
        for node in ast.walk(ast.parse(file.read_text())):
            if isinstance(node, ast.Attribute):
                attributes.add(node.attr)
            elif isinstance(node, ast.Constant) and isinstance(node.value, str):
                texts.add(node.value)
            elif isinstance(node, ast.Call) and getattr(node.func, "id", "") == "getattr":
                composed |= {_pattern(part) for part in node.args if isinstance(part, ast.JoinedStr)}
    return frozenset(attributes), frozenset(texts), tuple(re.compile(one) for one in composed)


def _pattern(text: ast.JoinedStr) -> str:
    return "".join(re.escape(str(p.value)) if isinstance(p, ast.Constant) else "[a-z_]+" for p in text.values)


def is_read(name: str) -> bool:
    attributes, _, composed = read()
    return name in attributes or any(one.fullmatch(name) for one in composed)


def test_every_field_and_option_has_one_verdict() -> None:
    assert [path for path, times in Counter(path for path, _ in ROWS).items() if times > 1] == []
    rows = dict(ROWS)
    assert set(all_options()) <= set(rows)
    for path, word in rows.items():
        expected = verdict_of_field(path) if path.startswith("spec") else verdict_of_option(path)
        assert word == str(expected.support), path
    assert {path for path in rows if not path.startswith("spec")} == set(all_options())


@pytest.mark.parametrize("path", all_options())
def test_an_option_is_read_exactly_if_it_is_listed_as_supported(path: str) -> None:
    verdict, key = verdict_of_option(path), all_options()[path].key
    if verdict.support in (Support.SUPPORTED, Support.DIFFERS):
        assert is_read(key), "nothing reads it: list it in WITHOUT_EFFECT"
    else:
        assert not is_read(key), "something reads it by now: take it off WITHOUT_EFFECT"


def model_fields(model: type[BaseModel], path: str) -> Iterator[tuple[str, str]]:
    """Yield the YAML path and attribute of every field under a model."""
    for name, info in model.model_fields.items():
        here = f"{path}.{info.alias or name}"
        yield here, name
        for inner in _models(info.annotation):
            yield from model_fields(inner, here)


def _models(annotation: Any) -> Iterator[type[BaseModel]]:
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        yield annotation
    for one in typing.get_args(annotation):
        yield from _models(one)


def test_a_supported_field_is_read() -> None:
    spec = Postgresql.model_fields["spec"].annotation
    assert isinstance(spec, type)
    found = dict(model_fields(spec, "spec"))
    assert len(found) > 150
    _, texts, _ = read()
    # Patroni's settings, the amounts of resources and removed spellings are walked by name.
    unread = {
        path
        for path, name in found.items()
        if not is_read(name) and name not in texts and path.rpartition(".")[2] not in texts
    }
    assert {path for path in unread if verdict_of_field(path).support in (Support.SUPPORTED, Support.DIFFERS)} == set()


def test_the_options_without_effect_exist() -> None:
    assert set(WITHOUT_EFFECT) <= set(all_options())


def test_options_without_effect_are_reported_when_set() -> None:
    given = {
        "aws_or_gcp": {"log_s3_bucket": "logs"},
        "timeouts": {"pod_deletion_wait_timeout": "3m"},
    }
    config = parse_operator_configuration({"configuration": given})
    told = {fault.path: fault.problem for fault in option_warnings(config)}
    assert set(told) == {"timeouts.pod_deletion_wait_timeout"}
    assert told["timeouts.pod_deletion_wait_timeout"].startswith("has no effect here: ")


@pytest.mark.parametrize(
    "data",
    [
        {},
        {"enable_teams_api": "false", "teams_api_url": "https://teams.example.org"},
        {"enable_password_rotation": "false", "password_rotation_interval": "30"},
        {"major_version_upgrade_mode": "off"},
    ],
)
def test_settings_that_request_nothing_are_not_reported(data: dict[str, str]) -> None:
    """A disabled feature is not reported, regardless of its other options."""
    assert option_warnings(parse_configmap(data)) == []
