"""Starts, stops, wipes, shows and disrupts the cluster. Each command copes with the state that a killed run left."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

import binaries
import credentials
import groups
import images
import machines
import prerequisites
from client import UNREACHABLE, call
from layout import ADMIN, CHECKOUT, CONTROL_PLANE, HOME, KEYS, KUBECTL, MACHINES, NODES, PROGRAMS, Unable
from waiting import wait


def say(text: str) -> None:
    print(f"kubernetes: {text}", flush=True)


def up() -> None:
    """Start the cluster and wait until both nodes are Ready. If it is running, only undo injected faults."""
    begin = time.monotonic()
    prerequisites.check()
    choose_programs()
    alive = [machine.name for machine in machines.running()]
    if 0 < len(alive) < len(MACHINES):
        say(f"found leftovers of an earlier run ({', '.join(alive)}): starting over with its data")
    since = ""
    if len(alive) < len(MACHINES):
        since = time.strftime("%FT%TZ", time.gmtime())
        stop()
        credentials.make()
        groups.make()
        for machine in MACHINES.values():
            machines.start(machine)
    give_back()
    images.load_pause()
    settle(since)
    say(f"{len(NODES)} nodes Ready after {time.monotonic() - begin:.0f} s")
    print(
        f"  enter its private network:          {Path(sys.executable).name} hack/kubernetes enter kubectl get nodes\n"
        f"  the administrator's credentials:    {ADMIN} (`enter` sets KUBECONFIG)\n"
        f"  stop it:                            make kubernetes-down"
    )


def choose_programs() -> None:
    """Keep the binaries that the cluster started with, because etcd cannot read data from a newer version.

    KUBERNETES_BIN overrides this.
    """
    if "KUBERNETES_BIN" in os.environ or not PROGRAMS.is_symlink() or binaries.absent(PROGRAMS):
        found = binaries.find()
        HOME.mkdir(parents=True, exist_ok=True, mode=0o700)
        PROGRAMS.unlink(missing_ok=True)
        PROGRAMS.symlink_to(found)
    if not shutil.which("kubectl") and not KUBECTL.exists():
        KUBECTL.unlink(missing_ok=True)
        KUBECTL.symlink_to(binaries.download("kubectl", "Install it yourself."))


def give_back() -> None:
    """Undo injected faults on running machines."""
    for node in NODES:
        machines.plug(node, "up")
    for machine in MACHINES.values():
        for component in machine.components:
            if machines.state(component) in machines.FAULTS:
                machines.control(machine, component.name, "on")


def settle(since: str) -> None:
    """Wait for the API server, the nodes and each namespace's default objects. Runs in the cluster's network.

    A node's status from before its last start is ignored.
    """
    machines.join_network(CONTROL_PLANE)
    wait(lambda: call("GET", "/readyz") == "ok", "the API server to be ready")
    wait(lambda: ready_nodes(since) >= {node.name for node in NODES}, "both nodes to be Ready")
    wait(lambda: call("GET", "/apis/storage.k8s.io/v1/storageclasses/local"), "the storage class")
    wait(lambda: call("GET", "/api/v1/namespaces/default/serviceaccounts/default"), "the default ServiceAccount")


def ready_nodes(since: str = "") -> set[str]:
    """Return the nodes that reported Ready after that time. A kubelet reports this when it starts."""
    return {
        node["metadata"]["name"]
        for node in call("GET", "/api/v1/nodes")["items"]
        for one in node["status"].get("conditions", ())
        if one["type"] == "Ready" and one["status"] == "True" and one["lastHeartbeatTime"] >= since
    }


def stop() -> int:
    """Stop all machines, remove their control groups, and return how many were running."""
    ended = sum(machines.end(machine) for machine in MACHINES.values())
    groups.remove()
    return ended


def down() -> None:
    """Stop; the data stays."""
    ended = stop()
    say(f"stopped {ended} machines; the data stays in {HOME}" if ended else "nothing runs")


def wipe() -> None:
    """Stop, and remove all data."""
    down()
    if HOME.exists() and not (KEYS / "tokens.csv").exists():
        raise Unable(f"{HOME} does not look like a cluster's folder: remove it by hand.")
    # The credentials mark the folder, so they go last. Then an interrupted wipe can be repeated.
    for path in (path for path in HOME.glob("*") if path != KEYS):
        shutil.rmtree(path, ignore_errors=True)
    shutil.rmtree(HOME, ignore_errors=True)
    say(f"removed {HOME}")


def status() -> None:
    """Print the machines, their injected faults and the status of the nodes."""
    print(f"folder  {HOME}")
    for machine in MACHINES.values():
        pid = machines.find(machine)
        words = [f"process {pid}", *machines.faults(machine)] if pid else ["off"]
        print(f"{machine.name:<14} {machine.address:<12} {'; '.join(words)}")
    if machines.find(CONTROL_PLANE):
        machines.join_network(CONTROL_PLANE)
        try:
            print("nodes Ready:", ", ".join(sorted(ready_nodes())) or "none")
        except UNREACHABLE as error:
            print(f"the API server does not answer: {error}")


def node(name: str, state: str) -> None:
    """Cut a node's power (``off``) or only its network (``cut``), or restore both (``on``)."""
    machine = MACHINES[name]
    if state == "off":
        machines.end(machine)
    elif machines.arranged(machine):
        machines.plug(machine, "down" if state == "cut" else "up")
    elif state == "on":
        machines.end(machine)
        machines.start(machine)
    else:
        raise Unable(f"{name} is off: there is nothing to cut")
    say(f"{name} is {state}")


def component(machine: str, name: str, state: str) -> None:
    """Kill a component and keep it down (``off``), suspend it (``freeze``), or resume or start it (``on``)."""
    machines.control(MACHINES[machine], name, state)
    say(f"{name} on {machine}: {state}")


def enter(machine: str, whole: bool, words: list[str]) -> int:
    """Run a command in a machine's network, or with ``whole`` in all its namespaces. Return the exit code."""
    path = f"{os.environ.get('PATH', os.defpath)}:{KUBECTL}:{CHECKOUT / '.venv/bin'}"
    environment = {**os.environ, "KUBECONFIG": str(ADMIN), "PGHERD_KUBERNETES_HOME": str(HOME), "PATH": path}
    command = machines.inside(MACHINES[machine], *(words or ["sh"]), whole=whole)
    return subprocess.run(command, env=environment, check=False).returncode


def load(archives: list[Path]) -> None:
    """Images from archives (``docker save``, ``buildah push … docker-archive:``) into every node that is on."""
    for archive in archives:
        for machine in machines.running():
            if machine in NODES:
                images.load(machine, archive)
                say(f"{archive.name} is in {machine.name}")
