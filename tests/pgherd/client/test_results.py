"""A result's document and its schema come from the same types."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from enum import StrEnum

import jsonschema_rs
import msgspec
import pytest

from pgherd.client.results.document import document
from pgherd.client.results.schema import schema_of
from pgjobs.values import UnixTime


class Phase(StrEnum):
    DONE = "Done"


class Stored(msgspec.Struct, omit_defaults=True):
    began_at: UnixTime = 0
    usual_load: float | None = None
    parts: tuple[Stored, ...] = ()


@dataclass(frozen=True)
class Answer:
    """``write_pause`` is None if unknown."""

    phase: Phase
    finished_at: datetime
    write_pause: timedelta | None
    parameters: Mapping[str, int]
    """Values by name."""
    stored: Stored
    password: str = field(default="hunter2", repr=False)


ANSWER = Answer(
    Phase.DONE,
    datetime.fromisoformat("2026-01-01T13:00+01:00"),
    timedelta(milliseconds=1500),
    {"work_mem": 4},
    Stored(86400, float("inf"), (Stored(),)),
)


def test_a_document_has_all_fields_in_camel_case_and_keeps_the_keys_of_data() -> None:
    assert json.loads(json.dumps(document(ANSWER), allow_nan=False)) == {
        "phase": "Done",
        "finishedAt": "2026-01-01T12:00:00Z",
        "writePause": 1.5,
        "parameters": {"work_mem": 4},
        "stored": {
            "beganAt": "1970-01-02T00:00:00Z",
            "usualLoad": None,
            "parts": [{"beganAt": None, "usualLoad": None, "parts": []}],
        },
    }


@pytest.mark.parametrize(
    "wrong", [{"phase": "Gone"}, {"finishedAt": "5m ago"}, {"writePause": "1.5 s"}, {"stored": {"parts": []}}]
)
def test_the_schema_accepts_the_document_and_nothing_else(wrong: dict[str, object]) -> None:
    validator = jsonschema_rs.validator_for(schema_of(list[Answer], "answers"), validate_formats=True)
    validator.validate(document([ANSWER]))
    assert not validator.is_valid([document(ANSWER) | wrong])


def test_docstrings_describe_the_fields() -> None:
    answer = schema_of(Answer, "answer")["$defs"]["Answer"]
    assert answer["description"] == "`writePause` is null if unknown."
    assert answer["properties"]["parameters"]["description"] == "Values by name."


def test_a_value_without_a_plain_form_is_refused() -> None:
    with pytest.raises(TypeError, match="bytes"):
        document([b"secret"])
    with pytest.raises(TypeError, match="bytes"):
        schema_of(list[bytes], "bytes")
