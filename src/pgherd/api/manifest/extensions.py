"""Extensions that come in images of their own."""

from __future__ import annotations

from typing import Annotated

from pydantic import AfterValidator

from pgherd.api.base import ApiModel, Schema
from pgherd.api.types import matching

P_NAME = r"^[a-z]([-_a-z0-9]{0,48}[a-z0-9])?$"
P_IMAGE = r"^[a-zA-Z0-9][-._:/@a-zA-Z0-9]*$"
P_LIBRARY = r"^[a-zA-Z0-9][-._a-zA-Z0-9]*$"

Name = Annotated[
    str,
    AfterValidator(matching(P_NAME, "an extension name", "use up to 50 lower-case letters, digits, - and _")),
    Schema({"pattern": P_NAME}),
]
Image = Annotated[
    str,
    AfterValidator(matching(P_IMAGE, "an image reference", "write it like registry.example.com/pg-ivm:1.9")),
    Schema({"pattern": P_IMAGE}),
]
Library = Annotated[
    str,
    AfterValidator(matching(P_LIBRARY, "a library name", "name one library per item, without a directory")),
    Schema({"pattern": P_LIBRARY}),
]


class Extension(ApiModel):
    """An image whose files are added to PostgreSQL."""

    name: Name
    """Unique name. If the image has an extension of this name, the image check also runs `CREATE EXTENSION`."""
    image: Image
    """Image with files in `/usr/lib/postgresql/MAJOR/lib` and `/usr/share/postgresql/MAJOR`, as in Debian's packages.
    It can hold several major versions.
    """
    preload: list[Library] | None = None
    """Libraries of this image to append to `shared_preload_libraries`, without `.so`."""

    @property
    def volume_name(self) -> str:
        """Name of its volume and its init container."""
        return f"extension-{self.name.replace('_', '-')}"
