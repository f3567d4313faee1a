"""Commands for the local cluster."""

from __future__ import annotations

from importlib.util import find_spec
from pathlib import Path
from typing import Annotated

import typer

from pgherd.cli.arguments import Output
from pgherd.cli.invocation import default_home
from pgherd.cli.output import Format
from pgherd.cli.results import prints
from pgherd.errors import LocalError

local = typer.Typer(help="Inspect or reset the local cluster.", no_args_is_help=True)


def up(
    manifest: Annotated[
        Path | None,
        typer.Option("--filename", "-f", help="Manifest to apply if no cluster exists yet. Default: the example."),
    ] = None,
    address_range: Annotated[
        str | None,
        typer.Option(
            envvar="PGHERD_ADDRESS_RANGE", help="Loopback range for pods and Services, such as 127.64.0.0/16."
        ),
    ] = None,
    empty: Annotated[bool, typer.Option("--empty", help="Do not create a first cluster.")] = False,
    etcd: Annotated[
        bool, typer.Option("--etcd", envvar="PGHERD_ETCD", help="Start an etcd, in which all clusters elect leaders.")
    ] = False,
) -> None:
    """Start a local Kubernetes, the operator and a first cluster. Existing data is reused."""
    _require_localkube()
    from pgherd.cli.local import up as up_

    up_.up(default_home(), up_.UpOptions(address_range, manifest, empty, etcd))


def down() -> None:
    """Stop everything that pgherd up started. The data is kept."""
    _require_localkube()
    from pgherd.cli.local import down as down_

    down_.down(default_home())


@prints("results.setup:LocalStatus")
def status(output: Output = Format.TABLE) -> None:
    """Show the processes and paths of the local cluster."""
    _require_localkube()
    from pgherd.cli.local import processes

    processes.show(default_home(), output)


def reset(yes: Annotated[bool, typer.Option("--yes", "-y", help="Skip the confirmation.")] = False) -> None:
    """Stop the local cluster and delete its data."""
    _require_localkube()
    from pgherd.cli.local import down as down_

    down_.reset(default_home(), yes=yes)


def _require_localkube() -> None:
    """Raise LocalError if localkube is missing, as in the operator image and the kubectl plugin."""
    if not find_spec("localkube"):
        raise LocalError("this program comes without a local cluster. To fix: run make up in a checkout")


def add_to(app: typer.Typer) -> None:
    """Register the commands."""
    app.command()(up)
    app.command()(down)
    local.command()(status)
    local.command()(reset)
    app.add_typer(local, name="local")
