"""The results of the commands that describe an installation, its configuration and its files."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Any

from pgherd.client.views.checks import Check


@dataclass(frozen=True)
class Versions:
    """The versions of this program and of the API server."""

    pgherd: str
    python: str
    patroni: str | None
    """The one that ``pgherd up`` runs, if it is installed."""
    kubernetes: str | None = None
    server: str | None = None
    """The API server's URL."""
    error: str = ""
    """The reason why the API server's version is unknown."""


@dataclass(frozen=True)
class Checks:
    """The checks of this machine and of the Kubernetes cluster. A part that was not checked is None."""

    machine: list[Check] | None
    cluster: list[Check] | None


@dataclass(frozen=True)
class FieldExplanation:
    """The documentation of a field or an option."""

    path: str
    type: str
    required: bool
    rules: tuple[str, ...]
    default: str
    origin: str
    """The source of the default."""
    cost: str
    """The effect of a change."""
    description: str
    fields: Mapping[str, str]
    """The types of the keys below it."""
    value: str | None = None
    """The value in the cluster of ``--cluster``."""
    value_origin: str | None = None


@dataclass(frozen=True)
class OptionValue:
    """The effective value of an option. Credentials are hidden."""

    value: Any
    origin: str


@dataclass(frozen=True)
class Configuration:
    """The operator's options by path."""

    source: str
    options: Mapping[str, OptionValue]
    remarks: list[str]


class Severity(StrEnum):
    ERROR = "error"
    WARNING = "warning"
    NOTE = "note"


@dataclass(frozen=True)
class Finding:
    """One error, warning or note about a field of an ``object``. ``line`` counts from 1."""

    file: str
    line: int
    object: str
    severity: Severity
    path: str
    problem: str
    value: str | None
    fix: str


@dataclass(frozen=True)
class ValidationSummary:
    """The findings in files. ``checked`` and ``passed_over`` count objects."""

    valid: bool
    errors: int
    warnings: int
    notes: int
    checked: int
    passed_over: int
    configuration: str
    findings: list[Finding]


@dataclass(frozen=True)
class LocalProcess:
    """A process of ``pgherd up``."""

    name: str
    pid: int | None
    running: bool


@dataclass(frozen=True)
class LocalStatus:
    """The paths and processes of the local cluster. A part that does not exist is None."""

    home: Path
    server: str | None
    addresses: str | None
    kubeconfig: Path | None
    logs: Path | None
    processes: list[LocalProcess]


@dataclass(frozen=True)
class SupportBundle:
    """The archive of ``pgherd report``, with the names of its ``files``."""

    path: Path
    files: list[str]
    not_seen: list[str]
