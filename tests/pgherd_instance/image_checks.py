"""Runs the check of an image against one installation of PostgreSQL."""

from __future__ import annotations

import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from localkube.node.environment import expand
from localkube.node.sandbox import probe
from pgherd.desired.template_check import desired_check
from pgjobs.image_needs import Needs
from tests.pgherd.desired.contexts import context, manifest
from tests.support.servers.postgresql_server import binaries

CURRENT, WITHOUT_PROGRAM = "current image", "Spilo or an early release"


def check(installation: Path, major: int, needs: Needs, kind: str = CURRENT, **options: Any) -> tuple[int, str]:
    """Run the pod's command in an image with one installation. Return its exit status and termination message."""
    with image(installation, major, kind) as root:
        return run_check(root, major, needs, **options)


@contextmanager
def image(installation: Path, major: int, kind: str = CURRENT) -> Iterator[Path]:
    """Yield the root of an image with one installation."""
    sandbox = probe(binaries(18), namespaces=False)
    with tempfile.TemporaryDirectory(prefix="check-") as name:
        root = Path(name)
        for directory in ("usr/lib/postgresql", "usr/bin", "dev", "run", "tmp"):
            (root / directory).mkdir(parents=True)
        (root / "dev/termination-log").touch()
        if kind == CURRENT:
            for program in (root / "usr/bin/check-image", root / "usr/bin/read-archive"):
                program.write_text(f'exec {sandbox.python} -m pgherd_instance {program.name} "$@"')
                program.chmod(0o755)
        for path in (root, *root.rglob("*")):
            sandbox.own(path)
        (root / f"usr/lib/postgresql/{major}").symlink_to(installation)
        yield root


def run_check(root: Path, major: int, needs: Needs, **options: Any) -> tuple[int, str]:
    """Run the pod's command in this image. ``store`` has further variables of the pod."""
    resource = manifest(postgresql={"version": str(options.pop("version", major))})
    store = options.pop("store", {})
    (container,) = desired_check(context(resource, options), needs)["spec"]["containers"]
    sandbox = probe(binaries(18), namespaces=False)
    variables = {one["name"]: expand(one.get("value", ""), {}) for one in container["env"]}
    variables |= {
        **store,
        "HOSTNAME": "check",
        "POD_IP": "127.0.0.1",
        "PGHERD_POD_ROOT": str(root),
        "PATH": f"{root}/usr/bin:/usr/bin:/bin",
    }
    command = [expand(word, variables) for word in (*container["command"], *container["args"])]
    variables["PYTHONPATH"] = sandbox.pythonpath
    done = subprocess.run([*sandbox.become, *command], env=variables, cwd=root, capture_output=True, text=True)
    return done.returncode, (root / "dev/termination-log").read_text() or done.stderr * bool(done.returncode)
