"""A machine: namespaces created by ``unshare``, with runit inside and a network link.

Invariant: everything that a machine starts is in its PID namespace. Ending its first process therefore removes its
processes, mounts, network devices and rules. Only control groups need cleaning up after a kill. A process that joined
only the network (``enter``) is found through that network.
"""

from __future__ import annotations

import ctypes
import os
import re
import select
import shutil
import subprocess
import sys
from dataclasses import asdict
from pathlib import Path
from string import Template

from layout import CONTROL_PLANE, HERE, HOME, KEYS, MACHINES, NETWORK, NODES, PROGRAMS, Machine, Unable
from waiting import PATIENCE, wait

ETC = HERE / "etc"
SPACES = ("--net", "--mount", "--pid", "--ipc", "--uts")
CLONE_NEWNET = 0x40000000
CONTROLS = {"on": ("uc", "run"), "off": ("cdk", "down"), "freeze": ("p", "run, paused")}
"""Desired state of a component → its runsv(8) control letters, and the state that runsv then reports."""
FAULTS = {"run, paused": "frozen", "down": "off"}
"""The runsv states that result from injected faults, with their display names."""


def configure(machine: Machine) -> None:
    """Write the machine's files from ``etc``, with the names and paths of this cluster."""
    values = {"folder": machine.folder, "keys": KEYS, "programs": PROGRAMS, "python": sys.executable, "here": HERE}
    values |= {key: getattr(machine, key) for key in ("name", "address", "pods", "cgroup")}
    values |= {**asdict(NETWORK), "control_plane": CONTROL_PLANE.address}
    values |= {f"{key}_{n}": getattr(node, key) for n, node in enumerate(NODES, 1) for key in ("address", "pods")}
    shutil.rmtree(machine.folder / "services", ignore_errors=True)
    source = ETC / ("node" if machine in NODES else machine.name)
    for template in (path for path in source.rglob("*") if path.is_file()):
        target = machine.folder / template.relative_to(source)
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(Template(template.read_text()).substitute(values))
        target.chmod(template.stat().st_mode)
    for name in ("log", "volumes"):
        (machine.folder / name).mkdir(exist_ok=True)


def start(machine: Machine) -> None:
    """Start the machine. Raise Unable if it does not come up."""
    configure(machine)
    environment = {"PATH": os.environ["PATH"], "PGHERD_KUBERNETES_HOME": str(HOME)}
    unshare = ["unshare", *SPACES, "--propagation=private", "--mount-proc", "--fork", "--kill-child"]
    log = machine.folder / "log/init.log"
    with log.open("ab") as out:
        begun = subprocess.Popen(
            [*unshare, "sh", ETC / "init", HOME, machine.name],
            stdin=subprocess.DEVNULL,
            stdout=out,
            stderr=out,
            env=environment,
            start_new_session=True,
            cwd="/",
        )

    def first() -> int | None:
        if begun.poll() is not None:
            raise Unable(f"{machine.name} ended at once; see {log}")
        return find(machine)

    wait(first, f"{machine.name} to begin")
    if machine in NODES:
        connect(machine)
    wait(lambda: first() and arranged(machine), f"{machine.name} to be arranged")


def find(machine: Machine) -> int | None:
    """Return the pid of the machine's first process. Its parent carries the machine's name."""
    parent = output("pgrep", "--full", f"^unshare .* {re.escape(str(HOME))} {machine.name}$")
    child = output("pgrep", "--parent", parent) if parent else ""
    return int(child) if child else None


def output(*command: str) -> str:
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout.partition("\n")[0]


def arranged(machine: Machine) -> bool:
    """True if the machine has started its components. A running machine may still be waiting for its link."""
    pid = find(machine)
    return bool(pid) and Path(f"/proc/{pid}/comm").read_text() == "runsvdir\n"


def running() -> list[Machine]:
    return [machine for machine in MACHINES.values() if arranged(machine)]


def pid_of(machine: Machine) -> int:
    """Return the machine's pid. Raise Unable if it is off."""
    if pid := find(machine):
        return pid
    raise Unable(f"{machine.name} does not run. Start the cluster: make kubernetes")


def end(machine: Machine) -> bool:
    """Kill all processes in the machine's network and wait for its PID namespace to end. True if it was running."""
    pid = find(machine)
    if not pid:
        return False
    if os.readlink(f"/proc/{pid}/ns/net") == os.readlink("/proc/self/ns/net"):
        raise Unable(f"{machine.name} cannot be stopped from inside its own network")
    first = os.pidfd_open(pid)
    subprocess.run(["pkill", "--signal", "KILL", "--ns", str(pid), "--nslist", "net"], check=False)
    ended, _, _ = select.select([first], [], [], PATIENCE)
    os.close(first)
    if not ended:
        raise Unable(f"process {pid}, the first of {machine.name}, does not end, even by SIGKILL")
    return True


def inside(machine: Machine, *command: str, whole: bool = False) -> list[str]:
    """Wrap a command to run in a machine's network, or with ``whole`` in all its namespaces."""
    return ["nsenter", f"--target={pid_of(machine)}", *(SPACES if whole else ["--net"]), "--", *command]


def join_network(machine: Machine) -> None:
    """Move this process into the network of a machine."""
    with open(f"/proc/{pid_of(machine)}/ns/net") as network:
        if ctypes.CDLL(None, use_errno=True).setns(network.fileno(), CLONE_NEWNET):
            raise Unable(f"cannot enter the network of {machine.name}: {os.strerror(ctypes.get_errno())}")


def ip(machine: Machine, *commands: str) -> None:
    """Run `ip` commands in the machine's network. Raise CalledProcessError if one fails."""
    subprocess.run(inside(machine, "ip", "-batch", "-"), input="\n".join(commands), text=True, check=True)


def connect(node: Machine) -> None:
    """Link a node to the control plane's bridge, and add routes to the pods of the other nodes."""
    # The link of a powered-off node can remain while the kernel closes its sockets.
    subprocess.run(inside(CONTROL_PLANE, "ip", "link", "delete", node.name), capture_output=True, check=False)
    ip(CONTROL_PLANE, f"link add {node.name} type veth peer name eth0 netns {pid_of(node)}")
    ip(CONTROL_PLANE, f"link set {node.name} master nodes up")
    routes = [f"route add {other.pods} via {other.address}" for other in NODES if other != node]
    ip(node, "link set eth0 up", f"addr add dev eth0 {node.address}{NETWORK.options}", *routes)


def plug(node: Machine, desired: str) -> None:
    """Set the link ``up`` or ``down`` at the bridge. The node keeps its addresses, routes and processes."""
    ip(CONTROL_PLANE, f"link set {node.name} {desired}")


def control(machine: Machine, component: str, desired: str) -> None:
    """Apply one of :data:`CONTROLS`. The component's children, such as container shims, keep running."""
    folder = machine.folder / "services" / component
    if not find(machine) or not folder.exists():
        raise Unable(f"no component {component} runs on {machine.name}; its logs are in {machine.folder}/log")
    if desired == "freeze" and state(folder) == "down":
        raise Unable(f"{component} on {machine.name} is off: there is nothing to freeze")
    letters, reached = CONTROLS[desired]
    orders = folder / "supervise/control"
    # A machine that has just started may not have started all its components.
    wait(orders.exists, f"the supervisor of {component} on {machine.name}")
    orders.write_text(letters)
    wait(lambda: state(folder) == reached, f"{component} on {machine.name} to be {desired}")


def state(component: Path) -> str:
    """Return the state that runsv reports, or "" before runsv has started."""
    said = component / "supervise/stat"
    return said.read_text().strip() if said.exists() else ""


def faults(machine: Machine) -> list[str]:
    """Return the injected faults of a running machine."""
    unplugged = machine in NODES and "LOWER_UP" not in output(
        *inside(machine, "ip", "-oneline", "link", "show", "eth0")
    )
    states = {component.name: state(component) for component in machine.components}
    found = [f"{name} {FAULTS[state]}" for name, state in states.items() if state in FAULTS]
    return ["cut off the network", *found] if unplugged else found
