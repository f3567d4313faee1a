"""The extension images that the operator has declared for this pod, and their files."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from pgherd_instance.system.errors import ConfigurationError
from pgherd_instance.system.paths import Paths

VARIABLE = "PGHERD_EXTENSIONS"
IMAGES = "/opt/extensions"


@dataclass(frozen=True)
class Extension:
    """``root`` is the root of the image's files, which have the paths of Debian's packages."""

    name: str
    image: str
    preload: tuple[str, ...]
    root: Path

    def libraries(self, major: str) -> Path:
        return self.root / f"usr/lib/postgresql/{major}/lib"

    def shared(self, major: str) -> Path:
        return self.root / f"usr/share/postgresql/{major}"

    @property
    def majors(self) -> list[str]:
        """The major versions for which the image has files."""
        trees = [*self.root.glob("usr/lib/postgresql/*/lib"), *self.root.glob("usr/share/postgresql/*/*")]
        return sorted({tree.parent.name for tree in trees if tree.parent.name.isdecimal()}, key=int)

    def problem(self, major: str) -> str:
        """Return why the image is unusable for this major version; empty if it looks usable."""
        subject = f"the image {self.image} of extension {self.name}"
        if major not in self.majors:
            others = (
                f"only for {', '.join(self.majors)}" if self.majors else f"expected in /usr/share/postgresql/{major}"
            )
            return f"{subject} has no files for PostgreSQL {major} ({others})"
        if (self.libraries(major).with_name("bin") / "postgres").exists():
            return f"{subject} contains a PostgreSQL server, whose files would replace those of the running one"
        missing = [name for name in self.preload if not (self.libraries(major) / f"{name}.so").exists()]
        return f"{subject} has no library {', '.join(missing)} to preload for PostgreSQL {major}" if missing else ""


def declared(variables: Mapping[str, str], paths: Paths) -> tuple[Extension, ...]:
    """Return the declared extensions in order. Raises ConfigurationError if the variable is malformed."""
    try:
        return tuple(
            Extension(one["name"], one["image"], tuple(one.get("preload", ())), paths.real(IMAGES) / one["name"])
            for one in json.loads(variables.get(VARIABLE) or "[]")
        )
    except (ValueError, TypeError, KeyError, AttributeError):
        raise ConfigurationError(VARIABLE, "is not a list of extensions", "use spec.extensions instead") from None
