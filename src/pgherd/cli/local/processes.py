"""Command lines and status of the local cluster's processes."""

from __future__ import annotations

import hashlib
import json
import sys
from collections.abc import Iterable
from pathlib import Path

import localkube
import pgherd
from localkube.node import etcd
from localkube.supervisor import Service, status
from pgherd.cli import output
from pgherd.cli.local.home import Home, LocalSettings
from pgherd.cli.output import Format
from pgherd.client.results.setup import LocalProcess, LocalStatus

NAMESPACE = "pgherd"
"""Namespace of the operator, its Lease and its configuration."""

CONFIGURATION = "pgherd"
ETCD = "etcd"
CONSOLE = "console"
CONSOLE_PORT = 8081
"""The console listens on the API server's address, which differs for each user."""
PATIENCE = 24 * 3600
"""Seconds that the operator waits for the API server before it exits and is restarted."""


def services(home: Home, settings: LocalSettings) -> list[Service]:
    """The processes to supervise.

    localkube stops its pods on SIGUSR1, which ``down`` sends, and leaves them running on SIGTERM. The environment
    identifies the build, so an update replaces these processes while the pods keep running.
    """
    serve = ["--home", home.data, "--cache", home.cache, "--config", home.programs, "--kubeconfig", home.kubeconfig]
    serve += ["--network", settings.address_range, "--address", settings.address, "--port", settings.port]
    serve += ["--deletion-policy", "pgherd.cli.local.deletion_policies:refuse_deletion"]
    server = [sys.executable, "-m", "localkube", "serve", *map(str, serve)]
    operator = [sys.executable, "-m", "pgherd.cli", "--kubeconfig", str(home.kubeconfig)]
    console = [sys.executable, "-m", "pgherd.ui", "--kubeconfig", str(home.kubeconfig)]
    console += ["--address", settings.address, "--port", str(CONSOLE_PORT), "--link-file", str(home.console_link)]
    build = {"PGHERD_BUILD": build_of(Path(package.__file__ or "").parent for package in (localkube, pgherd))}
    environment = {
        **build,
        "POSTGRES_OPERATOR_CONFIGURATION_OBJECT": CONFIGURATION,
        "OPERATOR_NAMESPACE": NAMESPACE,
        "WATCHED_NAMESPACE": "*",
    }
    return [
        *([_etcd(home, settings)] if settings.etcd else []),  # The first one stops last, after the pods.
        Service("localkube", server, build, stop="SIGUSR1"),
        Service("operator", [*operator, "run", "--patience", str(PATIENCE)], environment),
        Service(CONSOLE, console, build),
    ]


def _etcd(home: Home, settings: LocalSettings) -> Service:
    urls = (f"http://{settings.address}:{port}" for port in (etcd.CLIENT_PORT, etcd.PEER_PORT))
    return Service(ETCD, etcd.command(etcd.ensure_etcd(home.cache), home.etcd_data, *urls))


def build_of(packages: Iterable[Path]) -> str:
    """A short fingerprint of the packages that changes whenever one of their Python files does."""
    digest = hashlib.sha256()
    for file in sorted(file for package in packages for file in package.rglob("*.py")):
        state = file.stat()
        digest.update(f"{file} {state.st_size} {state.st_mtime_ns}\n".encode())
    return digest.hexdigest()[:12]


def running(home: Home) -> bool:
    """True if this home's localkube is running."""
    if not home.directory.is_dir():
        return False
    return any(service.running for service in status(home.directory) if service.name == "localkube")


def console_link(home: Home) -> str:
    """The console's current one-time sign-in link. Empty if the console is not running."""
    try:
        said = json.loads(home.console_link.read_text())
    except (OSError, ValueError):
        return ""
    alive = {service.pid for service in status(home.directory) if service.name == CONSOLE and service.running}
    return str(said["link"]) if said["pid"] in alive else ""


def last_line(log: Path) -> str:
    """The last non-empty line of a log."""
    try:
        lines = log.read_text(errors="replace").splitlines()
    except OSError:
        return "nothing"
    return next((line for line in reversed(lines) if line.strip()), "nothing")


def show(directory: Path, form: Format) -> None:
    """Print processes and paths."""
    home = Home(directory)
    settings = home.settings
    states = status(directory) if directory.is_dir() else []
    local = LocalStatus(
        home=directory,
        server=settings.server if settings else None,
        addresses=settings.address_range if settings else None,
        kubeconfig=home.kubeconfig if home.kubeconfig.is_file() else None,
        logs=directory / "run" if states else None,
        processes=[LocalProcess(process.name, process.pid or None, process.running) for process in states],
    )
    output.result(local, form, _print)


def _print(local: LocalStatus) -> None:
    places = {name: value for name, value in vars(local).items() if name != "processes"}
    output.heading("local cluster" if local.server else "no local cluster; pgherd up creates one", places)
    if local.processes:
        output.say()
        rows = [[one.name, "running" if one.running else "stopped", one.pid] for one in local.processes]
        output.table(["PROCESS", "STATE", "PID"], rows)
