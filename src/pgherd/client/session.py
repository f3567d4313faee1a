"""Where an inspection looks: an API server and a namespace on it."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pgherd.kube.client import Kube
    from pgherd.kube.reader import Reader


@dataclass(frozen=True)
class ReadingSession:
    """A server that is only read, and the namespace that counts where none is named."""

    kube: Reader
    namespace: str

    @property
    def server(self) -> str:
        """The URL of the API server, to be shown."""
        return self.kube.server


@dataclass(frozen=True)
class Session(ReadingSession):
    """The same with every verb.

    ``operator``: reads the operator's configuration, where whoever looks at a cluster may not. ``configuration`` says
    which one it is, when there may be several.
    """

    kube: Kube
    operator: Session | None = None
    configuration: str = ""
