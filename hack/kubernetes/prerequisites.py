"""Checks the requirements of the host and explains those that are not met."""

from __future__ import annotations

import os
import platform
import shutil
import subprocess

import groups
from layout import CHECKOUT, HOME, Unable

PACKAGES = {
    "containerd": "containerd",
    "runc": "runc",
    "nft": "nftables",
    "/usr/lib/cni/bridge": "containernetworking-plugins",
    "catatonit": "catatonit",
    "runsvdir": "runit",
    "ip": "iproute2",
    "pkill": "procps",
    "openssl": "openssl",
    "unshare": "util-linux",
}
"""Program to Debian package. ``catatonit`` is the process of the pause image: static, and does nothing else."""


def check() -> None:
    """Install missing programs. Raise Unable if this machine cannot run containers."""
    if platform.system() != "Linux":
        raise elsewhere(f"`make kubernetes` needs Linux, but this is {platform.system()}.")
    if os.geteuid() != 0:
        raise elsewhere("`make kubernetes` needs root to create namespaces and control groups.")
    if reason := groups.obstacle():
        raise elsewhere(reason)
    if len(str(HOME).split()) > 1:
        raise Unable(f"PGHERD_KUBERNETES_HOME={HOME} contains a space, which some components do not support.")
    install_programs()
    tried = subprocess.run(
        ["unshare", "--net", "--mount", "--pid", "--uts", "--fork", "true"], capture_output=True, text=True, check=False
    )
    if tried.returncode:
        raise elsewhere(f"This machine allows no namespaces: {tried.stderr.strip()}")


def elsewhere(reason: str) -> Unable:
    """Return an error that suggests using another cluster."""
    return Unable(
        f"{reason}\nThe tests also run on any other cluster: KUBECONFIG=/path/to/kubeconfig make test-kubernetes\n"
        "`make up` needs neither root nor Kubernetes."
    )


def missing_packages() -> list[str]:
    return sorted({package for program, package in PACKAGES.items() if not shutil.which(program)})


def install_programs() -> None:
    """Install programs with apt and log this. Raise Unable if apt is missing or fails."""
    packages = missing_packages()
    if not packages:
        return
    if not shutil.which("apt-get"):
        raise elsewhere(f"Missing here: {', '.join(packages)} (the names of Debian's packages). Install them by hand.")
    print(f"kubernetes: installing {', '.join(packages)} with apt-get", flush=True)
    installer = CHECKOUT / "hack/installers/apt_install.sh"
    done = subprocess.run([installer, *packages], stderr=subprocess.PIPE, text=True, check=False)
    if done.returncode or missing_packages():
        raise elsewhere(f"apt-get could not install {', '.join(packages)}:\n{done.stderr.strip()[-600:]}")
