"""The summary that ``up`` prints: members, connection details and commands to try."""

from __future__ import annotations

import shutil
import sys
from pathlib import Path

from pgherd.cli.invocation import run
from pgherd.cli.local.home import Home
from pgherd.cli.local.processes import console_link
from pgherd.cli.local.readiness import LocalCluster
from pgherd.cli.local.session import local_session
from pgherd.cli.output import say, table
from pgherd.client.views.members import readable
from pgherd.errors import PgherdError
from pgherd.kube.resources import SERVICES

MAX_ROWS = 12
"""Maximum rows per table. ``pgherd status`` shows all."""


def show(home: Home, clusters: list[LocalCluster], manifest: Path, seconds: float) -> None:
    """Print the summary."""
    program = _program()
    say()
    if not clusters:
        say(f"Ready after {seconds:.0f} s, without a cluster. Create one: {program} create NAME")
        say(f"or in a browser: {console_link(home) or f'{program} console'}")
        say(f"kubeconfig: {home.kubeconfig}")
        return
    awake = [cluster for cluster in clusters if not cluster.stop]
    say(f"Ready after {seconds:.0f} s{'' if awake else ', without a running cluster'}.", style="bold")
    if awake:
        _show_pods(awake)
    for cluster in clusters:
        if cluster.refused:
            say(cluster.describe(), style="red")
        elif cluster.stop:
            start = program + cluster.stop.start_command.removeprefix("pgherd")
            say(f"{cluster.describe()}. To start it: {start} -n {cluster.namespace}")
    first = next((cluster for cluster in awake if cluster.ready), None)
    if first is not None:
        _reach(home, first, program, _from_here(manifest))
    say()
    link = console_link(home)
    say(f"console      {link or f'{program} console'}")
    if link:
        say(f"             the link works once; {program} console opens a new one")
    say(f"kubeconfig   export KUBECONFIG={home.kubeconfig}")
    say(f"stop         {program} down      (the data stays; {program} local reset removes it)")


def _show_pods(clusters: list[LocalCluster]) -> None:
    rows = [
        [cluster.name, row.name, row.role or None, row.trouble or row.state or None, readable(row.lag), row.address]
        for cluster in clusters
        for row in cluster.members.rows
    ]
    table(["CLUSTER", "MEMBER", "ROLE", "STATE", "LAG", "ADDRESS"], rows[:MAX_ROWS])
    poolers = [
        [cluster.name, row.name, row.pods, row.address, row.note] for cluster in clusters for row in cluster.poolers
    ]
    if poolers:
        say()
        table(["CLUSTER", "POOLER", "PODS READY", "ADDRESS", "NOTE"], poolers[:MAX_ROWS])


def _reach(home: Home, cluster: LocalCluster, program: str, manifest: str) -> None:
    name, replica = cluster.name, next((row.name for row in cluster.members.rows if not row.leads), "")
    leader = cluster.members.leader
    host = run(_address(home, cluster))
    say()
    if host:
        user, psql = cluster.members.superuser, _psql(home)
        say(f"psql         PGPASSWORD=$({program} password {name}) {psql} -h {host} -p 5432 -U {user} postgres")
    say(f"             {program} psql {name}")
    restorable = cluster.condition("BackedUp").get("message") or "the first base backup is in progress"
    say(f"archive      {restorable}")
    say(f"             {program} backups {name}")
    say()
    if leader is not None and replica:
        say(f"try          {_kill(home, cluster, leader.name)}      kill the primary: a replica takes over")
        say(f"             {program} switchover {name}      switch over to a replica")
    say(f"             edit {manifest}: numberOfInstances: 3, a user, a parameter; then")
    say(f"             {program} apply -f {manifest}")
    say(f"             {program} plan {name} --why      show pending steps and their reasons")


async def _address(home: Home, cluster: LocalCluster) -> str:
    """Address of the primary's Service."""
    async with local_session(home) as session:
        try:
            service = await session.kube.get(SERVICES.whole().at(cluster.namespace, cluster.name))
        except PgherdError:
            return ""
    return str(service["spec"].get("clusterIP", ""))


def _program() -> str:
    """The command to run pgherd again: its name if it is on the PATH, otherwise its path."""
    program = Path(sys.argv[0]).absolute()
    if shutil.which("pgherd") == str(program):
        return "pgherd"
    beside = Path(sys.executable).with_name("pgherd")
    path = program if program.name == "pgherd" else beside
    return _from_here(path)


def _kill(home: Home, cluster: LocalCluster, pod: str) -> str:
    """A command that deletes the pod. localkube needs no token from the user who runs it."""
    if shutil.which("kubectl"):
        return f"kubectl --kubeconfig {home.kubeconfig} delete pod {pod}"
    settings = home.settings
    server = settings.server if settings else ""
    return f"curl -X DELETE {server}/api/v1/namespaces/{cluster.namespace}/pods/{pod}"


def _from_here(path: Path) -> str:
    try:
        return str(path.relative_to(Path.cwd()))
    except ValueError:
        return str(path)


def _psql(home: Home) -> str:
    if shutil.which("psql"):
        return "psql"
    programs = sorted((home.cache / "postgresql").glob("*/bin/psql"))
    return str(programs[-1]) if programs else "psql"
