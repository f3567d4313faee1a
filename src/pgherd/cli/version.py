"""``pgherd version``."""

from __future__ import annotations

import platform
from dataclasses import replace
from importlib import metadata

from pgherd import __version__
from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.client.results.setup import Versions
from pgherd.errors import PgherdError


async def show(invocation: Invocation, form: Format, *, client: bool) -> None:
    """Print the versions. An unreachable server is reported, but is not an error."""
    versions = Versions(__version__, platform.python_version(), _patroni())
    if not client:
        try:
            async with invocation.reading() as session:
                versions = replace(versions, kubernetes=await session.kube.server_version(), server=session.server)
        except PgherdError as error:
            versions = replace(versions, error=str(error))
    output.result(versions, form, _print)


def _patroni() -> str | None:
    try:
        return metadata.version("patroni")
    except metadata.PackageNotFoundError:
        return None


def _print(versions: Versions) -> None:
    unknown = versions.error and f"unknown: {versions.error}"
    lines = {
        "pgherd": versions.pgherd,
        "Python": versions.python,
        "Patroni (local)": versions.patroni,
        "server": f"{versions.kubernetes} ({versions.server})" if versions.server else unknown,
    }
    for name, value in lines.items():
        if value:
            output.say(f"{name + ':':<17}{value}")
