"""Warnings about ``spec.masking``. Only the source's catalogs can show whether the rules are complete."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.desired.context import Context
from pgherd.errors import Fault
from pgherd.fields.paths import path_of
from pgjobs.masking import rules
from pgjobs.masking.protocol import OLDEST_MAJOR

REASON = "MaskingUnusable"


def masking(ctx: Context) -> Iterator[FieldWarning]:
    spec = ctx.postgresql.spec
    if spec.masking and int(spec.postgresql.version) < OLDEST_MAJOR:
        yield FieldWarning(REASON, Fault("spec.masking", f"needs PostgreSQL {OLDEST_MAJOR}", "upgrade the cluster"))
    for database, section in (spec.masking or {}).items():
        for names, problem, fix in rules.read(section.tables or {}).mistakes:
            path = path_of(("spec", "masking", database, "tables", *names))
            yield FieldWarning(REASON, Fault(path, f"{problem}, so no masked copy is made", fix))
