"""Declaration of options, their defaults, and the base class of sections.

There are three layers in the CRD form (spec api 3.3), and one built-in value in the ConfigMap form:

==================  ==========================================================================================
``default``         the built-in value: ConfigMap form, and when there is no configuration at all
``schema_default``  written by the API server when the section is present and the key is not
``missing``         CRD form, key still absent (its section is missing, or the schema has no default)
``fallback``        CRD form: an explicit empty value ('', 0, [], {}) means ``missing``, too
==================  ==========================================================================================

The CRD outlives pgherd, and its defaults would instruct a Zalando operator that returns. So an option whose default
differs between that operator's releases has none in the schema: it has only ``missing``, or an :class:`InCode`.

Values are in the notation of the CRD (durations as text); the model's fields hold the typed value.

Every section derives from :class:`OptionSection`.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from typing import Annotated, Any, Literal

from pydantic import Field, SecretStr

from pgherd.api.base import ApiModel, Schema
from pgherd.api.duration import parse_duration


class _SameAsDefault:
    """Stands for "the same value as ``default``"."""

    def __repr__(self) -> str:
        return "SAME"


SAME = _SameAsDefault()


@dataclass(frozen=True)
class InCode:
    """A ``schema_default`` that pgherd applies when it reads the object. The API server does not know it."""

    value: Any


class State(Enum):
    """Support status of an option (spec api 3.6)."""

    ACTIVE = "active"
    DEPRECATED = "deprecated"
    NO_EFFECT = "no effect"


@dataclass(frozen=True)
class Defaults:
    """The layers of one option, see the module's text."""

    default: Any
    schema_default: Any
    in_schema: bool
    missing: Any
    fallback: bool
    configmap: bool
    crd: bool
    state: State


def _layers(
    default: Any,
    *,
    schema_default: Any = None,
    missing: Any = SAME,
    fallback: bool = False,
    forms: str = "both",
    state: State = State.ACTIVE,
) -> dict[str, Any]:
    """The layers of one option, in the shape that a field carries. ``forms`` is ``both``, ``configmap`` or ``crd``."""
    with_section = schema_default.value if isinstance(schema_default, InCode) else schema_default
    defaults = Defaults(
        default=default,
        schema_default=default if with_section is SAME else with_section,
        in_schema=schema_default is not None and not isinstance(schema_default, InCode),
        missing=default if missing is SAME else missing,
        fallback=fallback,
        configmap=forms in ("both", "configmap"),
        crd=forms in ("both", "crd"),
        state=state,
    )
    return {"defaults": defaults}


def option(default: Any, **layers: Any) -> Any:
    """An option whose typed value reads like its notation in the CRD."""
    return Field(default=default, json_schema_extra=_layers(default, **layers))


def duration(text: str, **layers: Any) -> Any:
    """An option that holds a Go duration; all layers are given as text."""
    return Field(default=parse_duration(text), json_schema_extra=_layers(text, **layers))


def secret(**layers: Any) -> Any:
    """An option that holds a credential; empty by default, hidden in every output."""
    return Field(default=SecretStr(""), json_schema_extra=_layers("", **layers))


class OptionSection(ApiModel):
    """A group of options. Every field has a value: the configuration is always complete."""


ReadinessMerge = Annotated[Literal["AND", "OR", ""], Schema({"enum": ["AND", "OR"]})]
"""Empty means that the manifest's terms replace the readiness expressions. The schema does not accept it."""
