"""``python -m localkube serve``: control plane and node of one machine, in the foreground.

SIGTERM and SIGINT stop localkube and leave the pods running for the next start to adopt. SIGUSR1 stops all pods first.
Once the API is up, the kubeconfig is written and ``localkube is ready: URL`` is printed. Without ``--config``, only the
API server runs, without pods or controllers.
"""

from __future__ import annotations

import argparse
import asyncio
import logging
import pkgutil
import runpy
import signal
import sys
from pathlib import Path

import yaml

from localkube.cluster import Cluster, TlsPort
from localkube.node.addresses import AddressesError
from localkube.node.agent import Agent, NodeSettings
from localkube.node.images import ImageConfigError, Images
from localkube.node.sandbox import SandboxError
from localkube.runners import equip

log = logging.getLogger("localkube")


def _arguments(words: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m localkube", description=__doc__)
    serve = parser.add_subparsers(dest="command", required=True).add_parser("serve", help="run in the foreground")
    serve.add_argument("--home", type=Path, required=True, help="directory for objects, pods and claims")
    serve.add_argument("--cache", type=Path, help="directory for downloaded packages; default: HOME/cache")
    serve.add_argument("--config", type=Path, help="which images this machine can run (YAML)")
    serve.add_argument("--network", default="127.64.0.0/16", help="range of loopback addresses for pods")
    serve.add_argument("--address", default="127.0.0.1", help="loopback address of the API server")
    serve.add_argument("--port", type=int, default=6443, help="port of the API server")
    serve.add_argument("--kubeconfig", type=Path, help="file to write; default: HOME/kubeconfig")
    serve.add_argument("--audit-log", type=Path, help="append requests to this file in kube-apiserver's audit format")
    serve.add_argument("--deletion-policy", help="MODULE:FUNCTION that can refuse deletions, like an admission policy")
    serve.add_argument("--test-faults", action="store_true", help="enable the fault injection endpoint")
    serve.add_argument("--test-admission", help="Python file whose mutate(api, object) acts as an admission webhook")
    serve.add_argument("--test-nodes", type=int, default=1, help="number of nodes that this machine plays")
    serve.add_argument("--test-tls", type=Path, help="serve pods with ca.crt, tls.crt and tls.key from this directory")
    serve.add_argument("--test-tls-port", type=int, default=6444, help="port for --test-tls")
    serve.add_argument(
        "--limited-volumes", action="store_true", help="use tmpfs volumes limited to their claim's size (needs root)"
    )
    return parser.parse_args(words)


def _agent(cluster: Cluster, arguments: argparse.Namespace) -> Agent:
    images = Images.from_config(yaml.safe_load(arguments.config.read_text()) or {})
    cache = arguments.cache or arguments.home / "cache"
    settings = NodeSettings(
        arguments.home,
        cache,
        images,
        arguments.network,
        limited_volumes=arguments.limited_volumes,
        nodes=arguments.test_nodes,
    )
    return equip(cluster, settings)


async def serve(arguments: argparse.Namespace) -> None:
    """Run until a signal comes.

    :raises OSError: the address is taken
    """
    cluster = Cluster(
        arguments.home, arguments.address, arguments.port, faults=arguments.test_faults, audit=arguments.audit_log
    )
    if arguments.deletion_policy:
        cluster.deletion_policy = pkgutil.resolve_name(arguments.deletion_policy)
    if arguments.test_admission:
        cluster.mutate = runpy.run_path(arguments.test_admission)["mutate"]
    if arguments.test_tls:
        cluster.tls = TlsPort(arguments.test_tls_port, arguments.test_tls)
    agent = _agent(cluster, arguments) if arguments.config else None
    stopping, draining = asyncio.Event(), asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stopping.set)

    def drain() -> None:
        draining.set()
        stopping.set()

    loop.add_signal_handler(signal.SIGUSR1, drain)
    await cluster.start()
    cluster.write_kubeconfig(arguments.kubeconfig or arguments.home / "kubeconfig")
    log.info("serving %s, pods in %s", cluster.base_url, arguments.network if agent else "no network")
    sys.stdout.write(f"localkube is ready: {cluster.base_url}\n")
    sys.stdout.flush()
    await stopping.wait()
    if draining.is_set() and agent is not None:
        await agent.drain()
    await cluster.stop()


def main() -> int:
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)-7s %(name)s %(message)s")
    arguments = _arguments(sys.argv[1:])
    try:
        asyncio.run(serve(arguments))
    except (OSError, ValueError, ImageConfigError, AddressesError, SandboxError) as error:
        sys.stderr.write(f"localkube: {error}\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
