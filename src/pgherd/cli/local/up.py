"""``pgherd up``: checks the machine, fetches programs, starts processes, creates objects and waits for members.

Every stage is idempotent, so ``up`` resumes after being killed at any point. Existing objects are never overwritten,
because the user may have edited them.
"""

from __future__ import annotations

import time
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

import pgherd
from localkube import supervisor
from localkube.node.etcd import ensure_etcd
from localkube.node.installation import PackageError
from localkube.node.packages import MAJORS, PREVIEWS, ensure_extension, ensure_postgresql, missing_extensions
from pgherd.cli import invocation
from pgherd.cli.local import large_extensions, machine
from pgherd.cli.local.home import Home, LocalSettings
from pgherd.cli.local.processes import last_line, running, services
from pgherd.cli.local.progress import ProgressStep, Steps
from pgherd.cli.output import note, say
from pgherd.client.manifests.files import objects
from pgherd.errors import LocalError, ManifestError, PgherdError

EXAMPLE = Path("examples") / "first.yaml"


@dataclass(frozen=True)
class UpOptions:
    """Options of ``up``. Without ``manifest``, the example is used."""

    address_range: str | None = None
    manifest: Path | None = None
    empty: bool = False
    etcd: bool = False


def up(directory: Path, options: UpOptions) -> None:
    """Start the local cluster. Raises LocalError, or the API server's error."""
    begun = time.monotonic()
    home = Home(directory)
    settings = home.choose(options.address_range, etcd=options.etcd)
    manifest = options.manifest or first_cluster()
    steps = Steps()
    with steps.step("Checking this machine"):
        warnings = machine.require(home, settings, majors(manifest), running=running(home))
    for warning in warnings:
        note(f"warning: {warning}", "yellow")
    try:
        home.prepare(settings)
        with steps.step("PostgreSQL programs", measured=True) as step:
            _programs(home, manifest, step)
        if settings.etcd:
            with steps.step("etcd", measured=True) as step:
                ensure_etcd(home.cache, step.tell)
        with steps.step("Local Kubernetes"):
            _start(home, settings)
    except PackageError as error:
        raise LocalError(f"{error}") from None
    except OSError as error:
        raise LocalError(f"{error.filename or directory}: {error.strerror}. To fix: {_fix(error)}") from None
    # Imported late: the Kubernetes client takes a second to load, while localkube and the operator start.
    from pgherd.cli.local.crash_loops import unless_a_service_loops
    from pgherd.cli.local.install import install
    from pgherd.cli.local.readiness import await_ready
    from pgherd.cli.local.screen import show

    invocation.run(unless_a_service_loops(home, install(home, settings, None if options.empty else manifest, steps)))
    ready = invocation.run(unless_a_service_loops(home, await_ready(home, steps)))
    show(home, ready, manifest, time.monotonic() - begun)
    if names := large_extensions.start(home):
        say(f"extensions   downloading {', '.join(names)} in the background; see {home.log(large_extensions.LOG)}")


def _programs(home: Home, manifest: Path, step: ProgressStep) -> None:
    for major in majors(manifest):
        ensure_postgresql(major, home.cache, step.tell)
        for name in missing_extensions(major, home.cache):
            if mentions(manifest, name):
                ensure_extension(name, major, home.cache, step.tell)


def _start(home: Home, settings: LocalSettings) -> None:
    try:
        supervisor.start(home.directory, services(home, settings))
    except supervisor.SupervisorError as error:
        raise LocalError(f"{error}; last log line: {last_line(home.log('localkube'))}") from None


def _fix(error: OSError) -> str:
    import errno

    if error.errno in (errno.ENOSPC, errno.EDQUOT):
        return "free some disk space, or set PGHERD_HOME to a directory on another disk"
    if error.errno in (errno.EACCES, errno.EPERM, errno.EROFS):
        return "set PGHERD_HOME to a writable directory"
    return "check PGHERD_HOME"


def first_cluster() -> Path:
    """Path of the example manifest, in the installed package or in the checkout."""
    package = Path(pgherd.__file__).parent
    for place in (package / EXAMPLE, package.parents[1] / EXAMPLE):
        if place.is_file():
            return place
    raise LocalError(f"{EXAMPLE} is not installed. To fix: pgherd up --filename YOUR-MANIFEST, or pgherd up --empty")


def mentions(manifest: Path, extension: str) -> bool:
    """True if a valid manifest names the extension, in a field or in its SQL."""
    return any(extension in str(one.content).lower() for one in objects(str(manifest)))


def majors(manifest: Path) -> list[int]:
    """The PostgreSQL major versions in a manifest. Invalid content is left to the later validation."""
    try:
        documents = [one.content for one in objects(str(manifest))]
    except ManifestError:
        return []
    except PgherdError as error:
        raise LocalError(str(error)) from None
    versions = set()
    for document in documents:
        spec = document.get("spec") if isinstance(document, Mapping) else None
        postgresql = spec.get("postgresql") if isinstance(spec, Mapping) else None
        version = str(postgresql.get("version", "")) if isinstance(postgresql, Mapping) else ""
        if version.isdigit() and int(version) in MAJORS + PREVIEWS:
            versions.add(int(version))
    return sorted(versions)
