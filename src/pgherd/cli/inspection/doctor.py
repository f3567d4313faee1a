"""``pgherd doctor``: read-only checks of this machine and of the Kubernetes cluster."""

from __future__ import annotations

import typer

from pgherd.cli import output
from pgherd.cli.extras import install_command
from pgherd.cli.invocation import Invocation, default_home
from pgherd.cli.output import Format
from pgherd.client.views.checks import Check, CheckState
from pgherd.client.views.cluster_checks import database_clusters, installation, operator_settings, rights
from pgherd.errors import PgherdError

API_SERVER = "API server"


async def show(
    invocation: Invocation, form: Format, *, machine: bool | None, cluster: bool, everywhere: bool = False
) -> None:
    """Print the checks; exit code 1 when something is missing.

    By default, this machine is checked unless a Kubernetes cluster other than the local one answers.
    """
    sections: dict[str, list[Check]] = {}
    if cluster:
        sections["cluster"] = await _cluster(invocation, everywhere)
    if machine is None:
        machine = invocation.is_local or not _has_answered(sections.get("cluster", []))
    if machine:
        sections = {"this machine": _machine(), **sections}
    if form.for_programs:
        output.data({where: [_plain(check) for check in checks] for where, checks in sections.items()}, form)
    else:
        for number, (where, checks) in enumerate(sections.items()):
            if number:
                output.say()
            output.say(where, style="bold")
            rows = [[check.title, str(check.state), check.result, check.fix] for check in checks]
            output.table(["CHECK", "STATE", "FOUND", "TO FIX"], rows)
    if any(check.state is CheckState.MISSING for checks in sections.values() for check in checks):
        raise typer.Exit(1)


def _has_answered(checks: list[Check]) -> bool:
    return any(check.title != API_SERVER or check.state is not CheckState.MISSING for check in checks)


def _plain(check: Check) -> dict[str, str]:
    return {"title": check.title, "state": str(check.state), "result": check.result, "cure": check.fix}


def _machine() -> list[Check]:
    try:
        from pgherd.cli.local import machine
        from pgherd.cli.local.home import Home
        from pgherd.cli.local.processes import running
    except ImportError as error:
        return [Check("Python packages", CheckState.MISSING, str(error), install_command("local"))]
    home = Home(default_home())
    return list(machine.checks(home, home.choose(None), running=running(home)))


async def _cluster(invocation: Invocation, everywhere: bool) -> list[Check]:
    try:
        async with invocation.session() as session:
            checks = [check async for check in installation(session)]
            checks += [await rights(session), await operator_settings(session)]
            return [*checks, *await database_clusters(session, everywhere=everywhere)]
    except PgherdError as error:
        return [Check(API_SERVER, CheckState.MISSING, str(error), "check the kubeconfig, or run pgherd up")]
