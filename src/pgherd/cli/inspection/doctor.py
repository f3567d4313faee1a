"""``pgherd doctor``: read-only checks of this machine and of the Kubernetes cluster."""

from __future__ import annotations

import typer

from pgherd.cli import output
from pgherd.cli.extras import install_command
from pgherd.cli.invocation import Invocation, default_home
from pgherd.cli.output import Format
from pgherd.client.results.setup import Checks
from pgherd.client.views.checks import Check, CheckState
from pgherd.client.views.cluster_checks import database_clusters, installation, operator_settings, rights
from pgherd.errors import PgherdError

API_SERVER = "API server"


async def show(
    invocation: Invocation,
    form: Format,
    *,
    machine: bool | None,
    cluster: bool,
    everywhere: bool = False,
    labels: str = "",
) -> None:
    """Print the checks; exit code 1 when something is missing.

    By default, this machine is checked unless a Kubernetes cluster other than the local one answers.
    """
    of_cluster = await _cluster(invocation, everywhere, labels) if cluster else None
    if machine is None:
        machine = invocation.is_local or not _has_answered(of_cluster or [])
    checks = Checks(_machine() if machine else None, of_cluster)
    output.result(checks, form, _print)
    if any(check.state is CheckState.MISSING for check in (*(checks.machine or ()), *(checks.cluster or ()))):
        raise typer.Exit(1)


def _print(checks: Checks) -> None:
    parts = (("this machine", checks.machine), ("cluster", checks.cluster))
    for number, (where, part) in enumerate((where, part) for where, part in parts if part is not None):
        if number:
            output.say()
        output.say(where, style="bold")
        output.table(
            ["CHECK", "STATE", "FOUND", "TO FIX"], [[one.title, one.state, one.result, one.fix] for one in part]
        )


def _has_answered(checks: list[Check]) -> bool:
    return any(check.title != API_SERVER or check.state is not CheckState.MISSING for check in checks)


def _machine() -> list[Check]:
    try:
        from pgherd.cli.local import machine
        from pgherd.cli.local.home import Home
        from pgherd.cli.local.processes import running
    except ImportError as error:
        return [Check("Python packages", CheckState.MISSING, str(error), install_command("local"))]
    home = Home(default_home())
    return list(machine.checks(home, home.choose(None), running=running(home)))


async def _cluster(invocation: Invocation, everywhere: bool, labels: str) -> list[Check]:
    try:
        async with invocation.light_session() as session:
            checks = [check async for check in installation(session)]
            checks += [await rights(session), await operator_settings(session)]
            return [*checks, *await database_clusters(session, everywhere=everywhere, labels=labels)]
    except PgherdError as error:
        return [Check(API_SERVER, CheckState.MISSING, str(error), "check the kubeconfig, or run pgherd up")]
