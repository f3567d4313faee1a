"""``pgherd version``."""

from __future__ import annotations

import contextlib
import platform
from importlib import metadata

from pgherd import __version__
from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.errors import PgherdError


async def show(invocation: Invocation, form: Format, *, client: bool) -> None:
    """Print the versions. An unreachable server is reported, but is not an error."""
    versions = {"pgherd": __version__, "Python": platform.python_version()}
    with contextlib.suppress(metadata.PackageNotFoundError):
        versions["Patroni (local)"] = metadata.version("patroni")
    if not client:
        try:
            async with invocation.reading() as session:
                versions["server"] = f"{await session.kube.server_version()} ({session.server})"
        except PgherdError as error:
            versions["server"] = f"unknown: {error}"
    if form.for_programs:
        output.data(versions, form)
    else:
        for name, value in versions.items():
            output.say(f"{name + ':':<17}{value}")
