"""A connection to an API server, with a default namespace."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Self

from pgherd.client.refusals import explained

if TYPE_CHECKING:
    from pgherd.kube.client import Kube
    from pgherd.kube.light_client import LightClient
    from pgherd.kube.reader import Reader

CLI = "pgherd-cli"


@dataclass(frozen=True)
class Unread:
    """What a result lacks because the user may not read it. ``show`` is called once with each new sentence."""

    show: Callable[[str], None] | None = None
    sentences: list[str] = field(default_factory=list)

    def add(self, what: str, why: object) -> None:
        """Record that the result was made without ``what``. ``why`` is the refusal, or a text with a fix."""
        sentence = f"{what}: {explained(why)}"
        if sentence not in self.sentences:
            self.sentences.append(sentence)
            if self.show is not None:
                self.show(sentence)


@dataclass(frozen=True)
class ReadingSession:
    """A read-only session. Code that continues after a refused read adds it to ``unread``."""

    kube: Reader
    namespace: str
    unread: Unread = field(default_factory=Unread, kw_only=True, compare=False)

    def in_namespace(self, namespace: str) -> Self:
        """The same session with another default namespace."""
        return replace(self, namespace=namespace)

    @property
    def server(self) -> str:
        """The API server's URL, for display."""
        return self.kube.server


@dataclass(frozen=True)
class LightSession(ReadingSession):
    """A session that can also create objects and run commands in pods.

    ``operator`` is a second session that reads the operator's configuration if the user may not. ``configuration``
    selects one of several configurations.
    """

    kube: LightClient
    operator: LightSession | None = None
    configuration: str = ""


@dataclass(frozen=True)
class Session(LightSession):
    """A session with all verbs. ``manager`` is the field manager of its edits, which the history names."""

    kube: Kube
    operator: Session | None = None
    manager: str = field(default=CLI, kw_only=True)
