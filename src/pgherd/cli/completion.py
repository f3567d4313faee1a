"""Shell completion of cluster names, and kubectl's completion protocol for plugins.

kubectl runs ``kubectl_complete-pgherd`` with the arguments and reads one candidate per line, with a tab before its
description. The last line says whether to complete file names too
(https://kubernetes.io/docs/tasks/extend-kubectl/kubectl-plugins/). For ``pgherd`` itself, use ``--install-completion``.
"""

from __future__ import annotations

import contextlib
import io
import os
import shlex
import sys
from collections.abc import Sequence

import typer

from pgherd.cli.invocation import Invocation
from pgherd.errors import PgherdError

FILES, NO_FILES = ":0", ":4"
LINE = "_TYPER_COMPLETE_ARGS"
"""Environment variable from which Typer reads the command line."""
LONGEST = 2.0
"""Timeout for listing names, in seconds."""


def answer_kubectl(app: typer.Typer, words: Sequence[str]) -> None:
    """Print the candidates for the last word.

    Typer's output for the fish shell is exactly the format that kubectl reads, so this poses as fish.
    """
    *before, incomplete = words or [""]
    line = f"{shlex.join(['pgherd', *before])} {shlex.quote(incomplete) if incomplete else ''}"
    question = {"_PGHERD_COMPLETE": "complete_fish", "_TYPER_COMPLETE_FISH_ACTION": "get-args", LINE: line}
    os.environ.update(question)
    candidates = io.StringIO()
    with contextlib.redirect_stdout(candidates), contextlib.suppress(SystemExit):
        app(prog_name="pgherd")
    found = candidates.getvalue().strip()
    sys.stdout.write(f"{found}\n{NO_FILES}\n" if found else f"{FILES}\n")


def cluster_names(incomplete: str) -> list[str]:
    """Matching clusters in the selected namespace. Empty if the API server is unreachable."""
    import asyncio

    try:
        return asyncio.run(_names(incomplete))
    except (PgherdError, TimeoutError):
        return []


async def _names(incomplete: str) -> list[str]:
    _, names = await clusters_in_namespace(Invocation.of_words(_line()), LONGEST)
    return [name for name in names if name.startswith(incomplete)]


async def clusters_in_namespace(invocation: Invocation, seconds: float | None = None) -> tuple[str, list[str]]:
    """Return the selected namespace and the sorted names of its clusters. Raises TimeoutError after ``seconds``."""
    import asyncio

    import pgherd.kube.plain_connection  # noqa: F401 - loading it on a busy machine must not use up the time
    from pgherd.kube.reader import Selection
    from pgherd.kube.resources import POSTGRESQLS

    async with asyncio.timeout(seconds), invocation.reading() as session:
        clusters = await session.kube.list(POSTGRESQLS.whole(), Selection(session.namespace))
    return session.namespace, sorted(str(cluster["metadata"]["name"]) for cluster in clusters)


def _line() -> list[str]:
    """The words that are being completed, wherever the shell puts them."""
    line = os.environ.get("COMP_WORDS") or os.environ.get(LINE)
    if not line:
        return sys.argv[1:]
    try:
        return shlex.split(line)
    except ValueError:  # a quote that is still open
        return line.split()
