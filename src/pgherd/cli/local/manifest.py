"""The first cluster: the example, or the manifest that was given."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

import pgherd
from localkube.node.packages import MAJORS, PREVIEWS
from pgherd.client.manifests.files import objects
from pgherd.errors import LocalError, ManifestError, PgherdError

NAME = Path("examples") / "first.yaml"


def first_cluster() -> Path:
    """Path of the example manifest, in the installed package or in the checkout."""
    package = Path(pgherd.__file__).parent
    for place in (package / NAME, package.parents[1] / NAME):
        if place.is_file():
            return place
    raise LocalError(f"{NAME} is not installed. To fix: pgherd up --filename YOUR-MANIFEST, or pgherd up --empty")


def mentions(manifest: Path, extension: str) -> bool:
    """True if a valid manifest names the extension, in a field or in its SQL."""
    return any(extension in str(one.content).lower() for one in objects(str(manifest)))


def majors(manifest: Path) -> list[int]:
    """The PostgreSQL major versions in a manifest. Invalid content is left to the later validation."""
    try:
        documents = [one.content for one in objects(str(manifest))]
    except ManifestError:
        return []
    except PgherdError as error:
        raise LocalError(str(error)) from None
    versions = set()
    for document in documents:
        spec = document.get("spec") if isinstance(document, Mapping) else None
        postgresql = spec.get("postgresql") if isinstance(spec, Mapping) else None
        version = str(postgresql.get("version", "")) if isinstance(postgresql, Mapping) else ""
        if version.isdigit() and int(version) in MAJORS + PREVIEWS:
            versions.add(int(version))
    return sorted(versions)
