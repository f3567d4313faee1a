"""A minimal Debian in a folder, which reaches the package indexes in the same way as this machine.

Each command has its own mount and PID namespaces, so its mounts and processes end with it. This machine never sees a
mount in the folder, and removing the folder cannot touch other files. The network is shared.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import IO

HERE = Path(__file__).resolve().parent
CHECKOUT = HERE.parents[1]
RELEASES = {"12": "bookworm", "13": "trixie"}
PACKAGES = ("make", "python3-venv")
"""The prerequisites that the README names."""

# The two signals end the namespaces even if this program is killed.
ISOLATED = ("setpriv", "--pdeathsig=KILL", "unshare", "--kill-child", "--mount", "--pid", "--ipc", "--mount-proc")
CA_BUNDLE = "/etc/ssl/certs/ca-certificates.crt"
APT_OPTIONS = ("Acquire::http", "Acquire::https", "Acquire::Check-Date", "Acquire::Check-Valid-Until")
INHERITED_VARIABLES = (
    "CONDA_CHANNEL_ALIAS",
    "PGHERD_ADDRESS_RANGE",
    "PIP_INDEX_URL",
    "PYTEST_ARGS",
    "UV_DEFAULT_INDEX",
    "http_proxy",
    "https_proxy",
    "no_proxy",
)


@dataclass(frozen=True)
class DebianRoot:
    """One root. Its methods write to ``log``, and raise CalledProcessError if a command fails."""

    version: str
    path: Path

    def create(self, log: IO[bytes]) -> None:
        """Install Debian and add an ordinary user. ``path`` appears only when the root is complete."""
        if not shutil.which("mmdebstrap"):
            installer = CHECKOUT / "hack/installers/apt_install.sh"
            subprocess.run([installer, "mmdebstrap"], stdout=log, stderr=log, check=True)
        apt_options = subprocess.check_output(["apt-config", "dump", "--no-empty", *APT_OPTIONS], text=True)
        authorities = os.environ.get("SSL_CERT_FILE", CA_BUNDLE)
        options = [
            "--variant=minbase",
            f"--include={','.join(PACKAGES)}",
            *(f"--aptopt={line}" for line in apt_options.splitlines()),
            '--setup-hook=mkdir -p "$1/usr/local/share/ca-certificates"',
            f'--setup-hook=cp "{authorities}" "$1/usr/local/share/ca-certificates/host.crt"',
            '--customize-hook=cp --remove-destination /etc/hosts /etc/resolv.conf "$1/etc"',
            '--customize-hook=chroot "$1" useradd --create-home user',
        ]
        self.path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        with tempfile.TemporaryDirectory(dir=self.path.parent) as temporary:
            unfinished = Path(temporary) / "root"
            command = [*ISOLATED, "mmdebstrap", *options, RELEASES[self.version], unfinished, *debian_mirrors()[:1]]
            subprocess.run(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, check=True)
            unfinished.rename(self.path)

    def copy_checkout(self, log: IO[bytes]) -> None:
        """Give the user this checkout, with uncommitted changes and without Git history."""
        listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
        names = subprocess.check_output(listing, cwd=CHECKOUT, stderr=log)
        # Git also lists files whose deletion is not staged.
        packing = ["tar", "--create", "--null", "--files-from=-", "--ignore-failed-read"]
        archive = subprocess.check_output(packing, input=names, cwd=CHECKOUT, stderr=log)
        (self.path / "opt/pgherd.tar").write_bytes(archive)
        shutil.copy(HERE / "steps.sh", self.path / "opt")
        self.run_step("copy", log)

    def run_step(self, name: str, log: IO[bytes]) -> None:
        """Run one step of ``steps.sh``."""
        command = [*ISOLATED, HERE / "enter.sh", self.path, "/opt/steps.sh", f"step_{name}"]
        subprocess.run(command, env=environment(), stdin=subprocess.DEVNULL, stdout=log, stderr=log, check=True)


def debian_mirrors() -> list[str]:
    """Return this machine's addresses of Debian's main archive. Without one, mmdebstrap uses its default."""
    command = ["apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian"]
    return subprocess.check_output(command, text=True).split()


def environment() -> dict[str, str]:
    """Return the variables of a new login, and those that lead to the package indexes."""
    return {
        "HOME": "/root",
        "PATH": "/usr/sbin:/usr/bin:/sbin:/bin",
        # The default range may belong to a `make up` on this machine.
        "PGHERD_ADDRESS_RANGE": "127.98.0.0/16",
        # pip, uv and requests would trust only the authorities that they bring along.
        **dict.fromkeys(("PIP_CERT", "SSL_CERT_FILE", "REQUESTS_CA_BUNDLE"), CA_BUNDLE),
        **{name: os.environ[name] for name in INHERITED_VARIABLES if name in os.environ},
    }
