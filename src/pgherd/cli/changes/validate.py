"""``pgherd validate``: offline validation of manifests and configurations.

====  ===============================================================
0     nothing is wrong; there may be warnings and notes
1     an object has an error, a part of a cluster would not be created,
      or there is a warning and ``--strict`` is given
====  ===============================================================

Notes list requested features that this version does not support. They never change the exit code: the manifest is
valid.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from dataclasses import dataclass

from pgdiagnosis.units import quantity
from pgherd.api.identity import subject_of
from pgherd.cli import output
from pgherd.cli.failures import FAILED
from pgherd.cli.output import Format
from pgherd.client.manifests.files import ObjectInFile, files_of, objects
from pgherd.client.manifests.kinds import is_ours
from pgherd.client.manifests.validation import validate_object
from pgherd.client.results.setup import Finding, Severity, ValidationSummary
from pgherd.client.settings import Settings, defaults, is_configuration, of_file, parse
from pgherd.errors import Fault, ManifestError, PgherdError


@dataclass(frozen=True)
class LocatedFault:
    """One error, warning or note about an object. ``line`` counts from 1."""

    file: str
    line: int
    subject: str
    severity: Severity
    fault: Fault

    def __str__(self) -> str:
        return f"{self.file}:{self.line}: {self.severity}: {self.fault}"

    @property
    def finding(self) -> Finding:
        fault = self.fault
        return Finding(
            self.file, self.line, self.subject, self.severity, fault.path, fault.problem, fault.value, fault.fix
        )


@dataclass(frozen=True)
class Report:
    """``checked`` and ``passed_over`` count objects."""

    faults: tuple[LocatedFault, ...]
    checked: int
    passed_over: int
    configuration: str

    def count(self, severity: Severity) -> int:
        return sum(fault.severity is severity for fault in self.faults)

    @property
    def summary(self) -> ValidationSummary:
        return ValidationSummary(
            valid=not self.count(Severity.ERROR),
            errors=self.count(Severity.ERROR),
            warnings=self.count(Severity.WARNING),
            notes=self.count(Severity.NOTE),
            checked=self.checked,
            passed_over=self.passed_over,
            configuration=self.configuration,
            findings=[fault.finding for fault in self.faults],
        )


def validate(paths: Sequence[str], config: str, form: Format, *, strict: bool) -> int:
    """Print the faults and return the exit code."""
    report = examine(paths, config)
    output.result(report.summary, form, lambda _: sys.stdout.writelines(f"{one}\n" for one in _lines(report)))
    bad = report.count(Severity.ERROR) + (report.count(Severity.WARNING) if strict else 0)
    return FAILED if bad else 0


def examine(paths: Sequence[str], config: str = "") -> Report:
    """Validate all objects of pgherd's kinds. Raises PgherdError if a file is unreadable or there are none."""
    manifests: list[ObjectInFile] = []
    results: list[LocatedFault] = []
    for file in files_of(paths):
        try:
            manifests += objects(file)
        except ManifestError as error:
            results += [LocatedFault(file, _line(fault), file, Severity.ERROR, fault) for fault in error.faults]
    settings = of_file(config) if config else _among(manifests)
    ours = [obj for obj in manifests if is_ours(obj.content) or not obj.kind or is_configuration(obj.content)]
    if not ours and not results:
        raise PgherdError(f"{', '.join(paths)}: nothing to check. To fix: name a file or directory with manifests")
    for obj in ours:
        result = validate_object(obj.document, settings.config)
        results += [_located(obj, Severity.ERROR, fault) for fault in (*result.faults, *result.skipped)]
        results += [_located(obj, Severity.WARNING, fault) for fault in result.warnings]
        results += [_located(obj, Severity.NOTE, fault) for fault in result.notes]
    return Report(tuple(results), len(ours), len(manifests) - len(ours), settings.source)


def _among(manifests: Sequence[ObjectInFile]) -> Settings:
    """Use the configuration in these files if there is exactly one and it is valid, otherwise the defaults."""
    there = [manifest for manifest in manifests if is_configuration(manifest.content)]
    if len(there) != 1:
        return defaults(f"{len(there)} configurations found; choose one with --config" if there else "")
    try:
        return Settings(parse(there[0].content, there[0].source), there[0].source, there[0].content)
    except ManifestError:
        return defaults(f"{there[0].source} has errors")


def _located(obj: ObjectInFile, severity: Severity, fault: Fault) -> LocatedFault:
    subject = subject_of(obj.content, obj.kind or "object")
    return LocatedFault(obj.source, obj.document.line(fault.path), subject, severity, fault)


def _line(fault: Fault) -> int:
    """Line number of a YAML syntax error, whose path reads ``line 3, column 7``."""
    number = fault.path.partition(",")[0].removeprefix("line ")
    return int(number) if number.isdigit() else 1


def _lines(report: Report) -> list[str]:
    counts = [f"{report.checked} checked"]
    counts += [f"{report.passed_over} of other kinds skipped"] if report.passed_over else []
    errors, warnings = report.count(Severity.ERROR), report.count(Severity.WARNING)
    counts += [quantity(errors, "error"), quantity(warnings, "warning")]
    notes = report.count(Severity.NOTE)
    counts += [quantity(notes, "note")] if notes else []
    return [*map(str, report.faults), f"{', '.join(counts)} (settings: {report.configuration})"]
