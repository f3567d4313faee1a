"""A connection to an API server, with a default namespace."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pgherd.kube.client import Kube
    from pgherd.kube.reader import Reader


@dataclass(frozen=True)
class ReadingSession:
    """A read-only session."""

    kube: Reader
    namespace: str

    @property
    def server(self) -> str:
        """The API server's URL, for display."""
        return self.kube.server


@dataclass(frozen=True)
class Session(ReadingSession):
    """A session that can also write.

    ``operator`` is a second session that reads the operator's configuration if the user may not. ``configuration``
    selects one of several configurations.
    """

    kube: Kube
    operator: Session | None = None
    configuration: str = ""
