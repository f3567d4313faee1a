"""The whole system as processes: localkube and an operator, started as by `pgherd up`."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, ClassVar

import yaml

from localkube.node import limited_volumes, processes
from localkube.node.packages import MAJORS
from localkube.node.volumes import claim_directory
from pgherd.cli.local import home as local_home
from tests.support.host import orphans
from tests.support.host.addresses import free_port, reserved_network
from tests.support.host.authorities import WITHOUT_BUNDLE
from tests.support.host.releases import installed
from tests.support.host.schedules import in_half_a_day
from tests.support.host.scratch import scratch_folder
from tests.support.host.system_processes import Kept, Process, command_lines
from tests.support.kube.api_client import Api, eventually
from tests.support.permissions.operator_account import OPERATOR, Account, Granted, helm, render
from tests.support.permissions.reference_role import refused
from tests.support.platform.company import localkube_arguments, proxy_variables
from tests.support.platform.company_admission import INJECTED, MIRROR
from tests.support.platform.platforms import CONFIGURATION, Platform, install_definitions, merged, operator_environment
from tests.support.servers.postgresql_server import DEBIAN_RELEASES, binaries, chosen, place_of_current

IMAGE = f"{local_home.IMAGE}:test"
PINNED_IMAGE = f"{local_home.IMAGE}:pinned"
CURRENT_IMAGE = f"{local_home.IMAGE}:current"
"""Has Debian's builds of the majors that the test has fetched with ``current``."""
OPERATOR_IMAGE = "pgherd/operator:test"
USUAL = {
    "docker_image": IMAGE,
    "enable_server_certificates": False,
    "patroni": {"enable_patroni_failsafe_mode": True},
    "connection_pooler": {"connection_pooler_image": f"{local_home.POOLER}:test"},
    "logical_backup": {
        "logical_backup_docker_image": f"{local_home.LOGICAL_BACKUP}:test",
        "logical_backup_schedule": in_half_a_day(),
    },
}


@dataclass
class LocalkubePlatform(Platform):
    """A localkube with scripted faults."""

    offers: ClassVar[frozenset[str]] = frozenset({"faults", "processes", "control-plane", "folders"}) | (
        {"full-volumes"} if os.geteuid() == 0 else set()
    )

    localkube: Process
    company: bool = False

    @property
    def kubeconfig(self) -> Path:
        return self.home / "kubeconfig"

    @property
    def logs(self) -> Sequence[Path]:
        return [*super().logs, self.localkube.log, *sorted(self.home.glob("pods/*/.logs/postgres.*.log"))]

    def kill_control_plane(self) -> None:
        self.localkube.kill()

    def start_control_plane(self) -> None:
        self.localkube.start()

    def fault(self, action: str, **fields: Any) -> None:
        self.api.call("POST", "/faults", {"action": action, **fields})

    def clear_faults(self) -> None:
        self.api.call("DELETE", "/faults")

    def calls(self) -> dict[tuple[str, str], int]:
        """Calls over HTTP by (verb, resource), since the faults were cleared."""
        return {(one["verb"], one["resource"]): one["count"] for one in self.api.get("/faults")["counts"]}

    def writes(self) -> dict[tuple[str, str], int]:
        """Return the writes among :meth:`calls`, except for the constantly renewed Lease."""
        quiet = ("get", "list", "watch")
        calls = self.calls().items()
        return {call: count for call, count in calls if call[0] not in quiet and not call[1].startswith("leases.")}

    def struck(self) -> bool:
        """True if every active fault was triggered."""
        return all(rule["hits"] for rule in self.api.get("/faults")["rules"])

    @contextlib.contextmanager
    def staying_dead(self, pod: str) -> Iterator[None]:
        self.fault("hold-restart", name=pod)
        try:
            yield
        finally:
            self.clear_faults()

    def volume(self, pod: str, template: str = "pgdata") -> Path:
        """Return the folder of a member's volume."""
        claim = self.api.get(f"{self.core}/persistentvolumeclaims/{template}-{pod}")
        return claim_directory(self.home, claim)

    def pids(self, pod: str) -> dict[int, str]:
        status = self.api.get(f"{self.core}/pods/{pod}")["status"]
        marks = [one.get("containerID", "") for one in status.get("containerStatuses", [])]
        found = [processes.members(mark.removeprefix("localkube://")) for mark in marks if mark]
        return command_lines([pid for pids in found for pid in pids])


@contextlib.contextmanager
def platform(
    configuration: Mapping[str, Any],
    rights: Callable[..., Granted] = render,
    *,
    limited: bool = False,
    company: bool = False,
    release: str = "",
) -> Iterator[LocalkubePlatform]:
    """Yield a new platform, and stop all its processes afterwards. ``limited`` enforces the sizes of claims.

    With ``release``, the operator, the CRDs, the command line and all images are those of that commit.
    """
    orphans.adopt()
    source = {"PYTHONPATH": str(installed(release))} if release else {}
    home = scratch_folder("pgh-", disk="/var/tmp")
    home.chmod(0o755)
    address = "127.0.0.1"
    port = free_port(address)
    images = write_images(home, _images(), company=company, variables=source)
    reservation = contextlib.ExitStack()
    network = reservation.enter_context(reserved_network())
    serve = [sys.executable, "-m", "localkube", "serve", "--home", str(home), "--cache", str(binaries(18).parents[1])]
    serve += ["--address", address, "--port", str(port)]
    serve += ["--config", str(images), "--network", network, "--audit-log", str(home / "audit.log")]
    serve += ["--test-faults", *(["--limited-volumes"] if limited else [])]
    serve += localkube_arguments(home, address) if company else []
    proxy = reservation.enter_context(proxy_variables()) if company else {}
    localkube = Process(serve, home / "localkube.log", {INJECTED: json.dumps(proxy)} | source)
    operator = Kept(
        [sys.executable, "-m", "pgherd.cli", "--kubeconfig", str(home / "operator"), "run", "--kubeqps", "500"],
        home / "operator.log",
        operator_environment("default", "*") | proxy | WITHOUT_BUNDLE | source,
    )
    localkube.start()
    try:
        kubeconfig = home / "kubeconfig"
        eventually(lambda: kubeconfig.is_file() and yaml.safe_load(kubeconfig.read_text()), "localkube answers")
        made = LocalkubePlatform(home, Api.of_kubeconfig(kubeconfig), operator, localkube, company, release=release)
        install_definitions(made.api, _printed_definitions(made) if release else ())
        made.prepare(merged(USUAL, configuration))
        account = _account(made, merged(USUAL, configuration), rights)
        yield made
        operator.stop()
        if account:
            account.check()
    finally:
        operator.stop()
        localkube.stop(signal.SIGUSR1)
        _end_leftovers(home)
        reservation.close()
        for claim in (home / "claims").glob("*"):
            limited_volumes.remove(claim)
        if not os.environ.get("PGHERD_KEEP"):
            shutil.rmtree(home, ignore_errors=True)


def _printed_definitions(made: Platform) -> list[Any]:
    return list(yaml.load_all(subprocess.check_output([*made.program, "crd"]), yaml.CSafeLoader))


def write_images(
    home: Path, images: Mapping[str, Any], *, company: bool, variables: Mapping[str, str] | None = None
) -> Path:
    """Write the images that localkube can run after its next start. A company allows only its own registry."""
    registry, file = MIRROR if company else "", home / "images.yaml"
    variables = {"BACKUP_SCHEDULE": in_half_a_day(), **(variables or {})}
    named = {registry + name: {**image, "env": variables} for name, image in images.items()}
    file.write_text(yaml.safe_dump({"images": named}))
    return file


def _account(
    made: LocalkubePlatform, configuration: Mapping[str, Any], rights: Callable[..., Granted]
) -> Account | None:
    """Create the operator's account. Without Helm to render its permissions, the operator is the administrator.

    localkube enforces no permissions, but its audit log shows which were used. If the permissions are not exact,
    scripted faults refuse the missing ones, so that the operator has to work without them.
    """
    if rights is render and helm() is None:
        (made.home / "operator").symlink_to(made.kubeconfig)
        return None
    granted = rights("pgherd", made.api.namespace, configuration, CONFIGURATION)
    account = Account(made.api, granted, made.home / "audit.log", enforced=False)
    account.install(made.kubeconfig, made.home / "operator")
    if not granted.exact:
        for right in refused(granted):
            plural, _, part = right.resource.partition("/")
            resource = f"{plural}.{right.group}" if right.group else plural
            where = {"verb": right.verb, "resource": resource, "subresource": part, "user": account.users()[OPERATOR]}
            made.fault("status", code=403, times=0, message="not granted", **where)
    return account


def _images() -> dict[str, Any]:
    """Return the images of ``pgherd up``, plus the operator and common tools for use in pods."""
    patronictl = {"programs": {"patronictl": ["{python}", "-m", "pgherd_instance.patroni.ctl"]}}
    images = merged(local_home.IMAGES, {local_home.IMAGE: patronictl})
    database = images[local_home.IMAGE]
    selected = {major: str(build) for major in MAJORS if (build := chosen(major))}
    current = {major: str(place_of_current(major)) for major in DEBIAN_RELEASES}
    return {
        **{name: _with_packages(image, installed=selected) for name, image in images.items()},
        f"{local_home.IMAGE}:without-13": _with_packages(database, installed=selected, lacks=[13]),
        PINNED_IMAGE: database,
        CURRENT_IMAGE: _with_packages(database, installed=current),
        OPERATOR_IMAGE: {"command": ["{python}", "-m", "pgherd.cli"]},
    }


def _with_packages(image: Mapping[str, Any], **fields: object) -> dict[str, Any]:
    return {**image, "packages": [{**package, **fields} for package in image["packages"]]}


def _end_leftovers(home: Path) -> None:
    """Kill the processes that a failed test left running under this home."""
    for folder in Path("/proc").iterdir():
        if folder.name.isdigit() and int(folder.name) != os.getpid():
            with contextlib.suppress(OSError):
                if f"={home}/".encode() in (folder / "environ").read_bytes():
                    os.kill(int(folder.name), signal.SIGKILL)
