"""Build step: writes the image's software bill of materials as CycloneDX 1.6.

    sbom.py NAME VERSION FILE

Debian packages come from ``dpkg-query``, run before the build tools were installed. Python packages are the installed
ones. PostgreSQL versions come from ``pg_config``. Extensions that no package manager knows are listed by the step that
installed them. Spilo features that the database image lacks are recorded as properties.
"""

from __future__ import annotations

import json
import subprocess
import sys
import uuid
from collections.abc import Iterable, Iterator
from importlib.metadata import distributions
from pathlib import Path

from cyclonedx.model import Property
from cyclonedx.model.bom import Bom
from cyclonedx.model.component import Component, ComponentType
from cyclonedx.output.json import JsonV1Dot6
from packageurl import PackageURL

DEBIAN_PACKAGES = Path("/usr/share/pgherd/debian-packages")
PYTHON = "/opt/pgherd/lib/python3.13/site-packages"
POSTGRESQL = Path("/usr/lib/postgresql")
EXTENSIONS = Path("/usr/share/pgherd/extension-origins.json")
CONTENTS = Path("/usr/share/pgherd/postgresql.json")


def debian(listed: str) -> Iterator[Component]:
    """``listed`` has a package, its version and its architecture on each line."""
    for line in listed.splitlines():
        name, version, architecture = line.split()
        url = PackageURL("deb", "debian", name, version, {"arch": architecture})
        yield Component(name=name, version=version, purl=url, bom_ref=str(url))


def python(folder: str) -> Iterator[Component]:
    for found in distributions(path=[folder]):
        url = PackageURL("pypi", None, found.name.lower().replace("_", "-"), found.version)
        yield Component(name=found.name, version=found.version, purl=url, bom_ref=str(url))


def postgresql(folder: Path) -> Iterator[Component]:
    for program in sorted(folder.glob("*/bin/pg_config")):
        said = subprocess.run([program, "--version"], capture_output=True, text=True, check=True).stdout
        version = said.split()[1]
        url = PackageURL("generic", None, "postgresql", version)
        yield Component(name="postgresql", version=version, purl=url, bom_ref=str(url), type=ComponentType.APPLICATION)


def extensions(listed: str) -> Iterator[Component]:
    """``listed`` is the output of ``install_postgresql.py``, ``compile_extensions.py`` and ``unpack_extensions.py``."""
    users: dict[str, list[int]] = {}
    for one in json.loads(listed):
        users.setdefault(one["purl"], []).extend(one["majors"])
    for text, majors in users.items():
        url = PackageURL.from_string(text)
        told = [Property(name="pgherd:postgresql", value=", ".join(map(str, majors)))]
        yield Component(name=url.name, version=url.version, purl=url, bom_ref=str(url), properties=told)


def lacking(contents: str) -> Iterator[Property]:
    """Return the missing components. ``contents`` is the output of ``contents.py``."""
    for major, found in json.loads(contents).items():
        for key in ("lacks", "built without"):
            if found[key]:
                yield Property(name=f"pgherd:postgresql-{major}:{key}", value=", ".join(found[key]))


def bill(name: str, version: str, components: Iterator[Component], properties: Iterable[Property] = ()) -> str:
    """Return the document. Equal contents give equal bytes: it has no time, and its serial number is derived."""
    made = Bom(components=components)
    made.metadata.timestamp = None
    made.serial_number = uuid.uuid5(uuid.NAMESPACE_URL, f"{name} {version} {[one.purl for one in made.components]}")
    whole = Component(name=name, version=version, type=ComponentType.CONTAINER, bom_ref=name, properties=properties)
    made.metadata.component = whole
    made.register_dependency(made.metadata.component, list(made.components))
    return JsonV1Dot6(made).output_as_string(indent=1)


def everything() -> Iterator[Component]:
    yield from debian(DEBIAN_PACKAGES.read_text())
    yield from python(PYTHON)
    yield from postgresql(POSTGRESQL)
    if EXTENSIONS.exists():
        yield from extensions(EXTENSIONS.read_text())


if __name__ == "__main__":
    name, version, file = sys.argv[1:]
    properties = lacking(CONTENTS.read_text()) if CONTENTS.exists() else ()
    Path(file).write_text(bill(name, version, everything(), properties) + "\n")
