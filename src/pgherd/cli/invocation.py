"""Selects the API server and the credentials for a command.

The order is ``--kubeconfig``, ``$KUBECONFIG``, the cluster of ``pgherd up`` (until ``pgherd local reset``),
``~/.kube/config``, then the pod's service account. ``--context`` skips the local cluster unless it names that cluster.
Destructive commands name the server in their confirmation.
"""

from __future__ import annotations

import os
from collections.abc import AsyncIterator, Coroutine, Iterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

import typer

from pgherd.cli import collector
from pgherd.cli.failures import INTERRUPTED
from pgherd.cli.output import called_with, not_seen
from pgherd.cli.printed_commands import PrintedCommands
from pgherd.client.refusals import with_fix
from pgherd.client.session import LightSession, ReadingSession, Session, Unread
from pgherd.errors import Forbidden, PgherdError, Unreachable

T = TypeVar("T")

LOCAL_CONTEXT = "localkube"
SYSTEM_HOME = Path("/var/lib/pgherd")


def default_home() -> Path:
    """Directory of the local cluster: ``$PGHERD_HOME``, or else under the XDG data directory.

    Root uses :data:`SYSTEM_HOME`, because its pods run as a user who cannot enter root's home on Debian. If root
    already has a cluster in the XDG directory, that one is used.
    """
    if directory := os.environ.get("PGHERD_HOME"):
        return Path(directory).expanduser().absolute()
    if data := os.environ.get("XDG_DATA_HOME"):
        return Path(data).absolute() / "pgherd"
    own = Path.home().absolute() / ".local/share/pgherd"
    return own if os.getuid() or (own / "settings.json").exists() else SYSTEM_HOME


def way_to_a_cluster() -> str:
    """Return the fix for a stopped local cluster. It stays selected, or a command for it could reach production."""
    fix = f"pgherd up (the local cluster in {default_home()} is selected)"
    if os.path.isfile(os.path.expanduser("~/.kube/config")):
        return f"{fix}. For kubectl's cluster, pass --context NAME, or export KUBECONFIG=~/.kube/config"
    return fix


@dataclass(frozen=True)
class Invocation:
    """The global options."""

    kubeconfig: Path | None = None
    context: str | None = None
    namespace: str | None = None

    @classmethod
    def of_words(cls, words: Sequence[str]) -> Invocation:
        """Extract the global options from a possibly incomplete command line."""
        values: dict[str, str] = {}
        for word, following in zip(words, [*words[1:], ""], strict=True):
            option, is_one_word, value = word.partition("=")
            values[option] = value if is_one_word else following
        kubeconfig = values.get("--kubeconfig")
        return cls(
            Path(kubeconfig) if kubeconfig else None,
            values.get("--context") or None,
            values.get("--namespace") or values.get("-n") or None,
        )

    @property
    def chosen(self) -> Path | None:
        """The kubeconfig to use; None leaves the choice to the usual rules of Kubernetes clients."""
        if self.kubeconfig is not None:
            return self.kubeconfig
        local = default_home() / "kubeconfig"
        if os.environ.get("KUBECONFIG") or self.context not in (None, LOCAL_CONTEXT) or not local.is_file():
            return None
        return local

    @property
    def is_local(self) -> bool:
        """True if the local cluster was selected by default."""
        return self.kubeconfig is None and self.chosen is not None

    def complete_printed_commands(self, words: Sequence[str]) -> None:
        """Add these options to each printed command whose cluster is one of the ``words``."""
        options = {"-n": self.namespace, "--context": self.context, "--kubeconfig": str(self.kubeconfig or "")}
        called_with(PrintedCommands(options, words))

    def namespace_of(self, manifest: Mapping[str, Any], usual: str = "") -> str:
        """The object's namespace: from the manifest, else from ``--namespace``, else ``usual``.

        Like kubectl, raises PgherdError if the first two conflict. A user who passes ``staging`` must not change
        ``production`` because a file says so.
        """
        metadata = manifest["metadata"]
        own = str(metadata.get("namespace") or "")
        if own and self.namespace and own != self.namespace:
            fix = f"omit --namespace, or remove the namespace from the manifest of {metadata['name']}"
            raise PgherdError(
                f"the manifest's namespace {own} conflicts with --namespace {self.namespace}. To fix: {fix}"
            )
        return own or self.namespace or usual

    @asynccontextmanager
    async def session(self) -> AsyncIterator[Session]:
        """Connect for the duration of a command."""
        from pgherd.kube.client import connect

        kube = await connect(self.chosen, self.context, is_patient=True)
        try:
            with self._with_fix():
                yield Session(kube, self.namespace or kube.namespace, unread=Unread(not_seen))
        finally:
            await kube.close()

    @asynccontextmanager
    async def light_session(self) -> AsyncIterator[LightSession]:
        """Connect without importing the full client, unless a proxy needs it."""
        from pgherd.kube.plain_connection import connect_lightly

        async with connect_lightly(self.chosen, self.context) as (kube, namespace):
            with self._with_fix():
                yield LightSession(kube, self.namespace or namespace, unread=Unread(not_seen))

    def reading(self) -> AbstractAsyncContextManager[ReadingSession]:
        """Connect for a read-only command."""
        return self.light_session()

    @contextmanager
    def _with_fix(self) -> Iterator[None]:
        try:
            yield
        except Forbidden as refusal:
            raise with_fix(refusal) from None
        except Unreachable as error:
            if self.is_local:
                raise Unreachable(f"{error}. To fix: {way_to_a_cluster()}") from error
            raise


def run(work: Coroutine[Any, Any, T]) -> T:
    """Run a command's coroutine. Ctrl-C exits without a traceback."""
    import asyncio

    collector.resume()
    try:
        return asyncio.run(work)
    except KeyboardInterrupt:
        raise typer.Exit(INTERRUPTED) from None


def confirm(question: str, *, yes: bool) -> None:
    """Ask for confirmation and exit if the user declines. Raises PgherdError without a terminal."""
    import sys

    if yes:
        return
    if not sys.stdin.isatty():
        raise PgherdError(f"{question} No terminal to ask on. Pass --yes to confirm.")
    if not typer.confirm(question, err=True):
        raise typer.Exit(1)
