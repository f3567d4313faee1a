"""Warns about ``spec.databaseOptions`` that an existing database was not created with, and about old extensions."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import asdict

from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.desired.context import Context
from pgherd.desired.databases.databases import locale_of
from pgherd.errors import Fault
from pgherd.facts.databases.contents import Contents
from pgherd.facts.observed import Observed
from pgherd.fields.paths import path_of
from pgjobs.sql_quoting import readable_identifier


def creation_warnings(observed: Observed, ctx: Context) -> Iterator[FieldWarning]:
    for name, options in sorted((ctx.postgresql.spec.database_options or {}).items()):
        if (creation := observed.creations.get(name)) is None:
            continue
        path, present = path_of(("spec", "databaseOptions", name)), asdict(creation.locale)
        differences = [
            f"{option} is {present[option] or 'not set'} instead of {value}"
            for option, value in asdict(locale_of(options)).items()
            if value and _normalized(value) != _normalized(present[option])
        ]
        if differences:
            problem = f"cannot change the existing database, whose {', '.join(differences)}"
            fix = "correct the field, or move the data into a new database"
            yield FieldWarning("LocaleDiffers", Fault(path, problem, fix))
        if options.init_sql and not creation.initialization:
            problem = "does not run, because the database was not created with it"
            yield FieldWarning(
                "InitSqlNotRun", Fault(f"{path}.initSql", problem, "run it yourself if needed, and remove it")
            )
        yield from _updates(observed, name, options.extensions or ())


def _updates(observed: Observed, database: str, extensions: Iterable[str]) -> Iterator[FieldWarning]:
    contents = observed.last_catalogs.contents.get(database) if observed.last_catalogs else None
    if not isinstance(contents, Contents) or contents.schemas is None:
        return
    path = path_of(("spec", "databaseOptions", database, "extensions"))
    for name in extensions:
        installed = contents.schemas.extensions.get(name)
        if installed and installed.available not in ("", installed.version):
            problem = f"{name} has version {installed.version}, and the server offers {installed.available}"
            fix = f"if the application supports that, run ALTER EXTENSION {readable_identifier(name)} UPDATE"
            yield FieldWarning("ExtensionOutdated", Fault(path, problem, fix))


def _normalized(name: str) -> list[str]:
    """PostgreSQL respells locales: it can write ``utf8`` for ``UTF-8``, and reorders the keywords of ICU."""
    words = re.split(r"[-_.]", name.lower().replace("utf-8", "utf8").replace("posix", "c"))
    return sorted(word for word in words if word != "true")
