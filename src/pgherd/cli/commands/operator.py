"""Commands that run the operator and check its requirements."""

from __future__ import annotations

from typing import Annotated

import typer

from pgherd.cli.arguments import Labels, Output
from pgherd.cli.invocation import run
from pgherd.cli.output import Format
from pgherd.cli.results import prints


def operate(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    patience: Annotated[
        float, typer.Option(help="Seconds to wait for the API server and the configuration object to appear.")
    ] = 0.0,
    debug: Annotated[bool, typer.Option(help="Enable debug logging.")] = False,
    qps: Annotated[float, typer.Option("--kubeqps", min=1, help="Requests per second to the API server.")] = 50.0,
    burst: Annotated[int, typer.Option("--kubeburst", min=1, help="Maximum burst of requests.")] = 100,
    listen: Annotated[
        str,
        typer.Option(
            envvar="PGHERD_LISTEN",
            metavar="ADDRESS:PORT",
            help="Address for probes and metrics. :PORT listens on all addresses, port 0 picks a free port, and"
            " off disables it. Default: api_port in a pod, otherwise a free loopback port.",
        ),
    ] = "",
    silence: Annotated[
        float,
        typer.Option(
            envvar="PGHERD_SILENCE",
            min=0,
            help="Fail /healthz after this many seconds without contact to the API server.",
        ),
    ] = 300.0,
    outofcluster: Annotated[bool, typer.Option("--outofcluster", help="Never use the pod's service account.")] = False,
    nodatabaseaccess: Annotated[
        bool, typer.Option("--nodatabaseaccess", help="Force enable_database_access to false.")
    ] = False,
    noteamsapi: Annotated[bool, typer.Option("--noteamsapi", help="Force enable_teams_api to false.")] = False,
) -> None:
    """Run the operator, with a kubeconfig or the service account of its pod."""
    from pgherd.cli import run as run_

    switches = {"outofcluster": outofcluster, "nodatabaseaccess": nodatabaseaccess, "noteamsapi": noteamsapi}
    flags = frozenset(name for name, on in switches.items() if on)
    options = run_.RunOptions(debug=debug, qps=qps, burst=burst, listen=listen, silence=silence, flags=flags)
    run_.operate(context.obj, patience, options)


@prints("results.setup:Checks")
def doctor(
    context: typer.Context,
    output: Output = Format.TABLE,
    machine: Annotated[
        bool | None,
        typer.Option(
            "--machine/--no-machine",
            help="Check the requirements of pgherd up. Default: unless another cluster answers.",
        ),
    ] = None,
    cluster: Annotated[bool, typer.Option("--cluster/--no-cluster", help="Check the operator's requirements.")] = True,
    everywhere: Annotated[
        bool, typer.Option("--all-namespaces", "-A", help="Check the clusters of all namespaces.")
    ] = False,
    labels: Labels = None,
) -> None:
    """Check this machine and the Kubernetes cluster for missing requirements."""
    from pgherd.cli.inspection import doctor as doctor_

    run(doctor_.show(context.obj, output, machine=machine, cluster=cluster, everywhere=everywhere, labels=labels or ""))


def crd() -> None:
    """Print the CustomResourceDefinitions."""
    import sys

    import yaml

    from pgherd.api.crd import crds

    sys.stdout.write(yaml.safe_dump_all(crds(), sort_keys=False, allow_unicode=True))


@prints("results.setup:Versions")
def version(
    context: typer.Context,
    output: Output = Format.TABLE,
    client: Annotated[bool, typer.Option("--client", help="Do not contact the API server.")] = False,
) -> None:
    """Print the versions of pgherd and of the API server."""
    from pgherd.cli import version as version_

    run(version_.show(context.obj, output, client=client))


def add_to(app: typer.Typer) -> None:
    """Register the commands."""
    app.command("run")(operate)
    for command in (doctor, crd, version):
        app.command()(command)
