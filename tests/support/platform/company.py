"""Makes localkube imitate a company's cluster: ``platform(company=True)``.

Admission changes all pods (:mod:`~tests.support.platform.company_admission`), and pods reach the API server with an
old CA. Nodes announce their end only with a taint. The proxy refuses every connection, so a client fails if it sends a
request for the cluster's own network there.
"""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Iterator
from pathlib import Path

from tests.support.host.addresses import free_port
from tests.support.kube.api_client import Api
from tests.support.platform import company_admission
from tests.support.servers.old_authority import write_certificates

NODES = 4
"""Three members still have a node each while one is drained."""
DISRUPTED = {"key": "karpenter.sh/disrupted", "effect": "NoSchedule"}


def localkube_arguments(home: Path, address: str) -> list[str]:
    return [
        f"--test-admission={company_admission.__file__}",
        f"--test-nodes={NODES}",
        f"--test-tls={write_certificates(home / 'tls', address)}",
        f"--test-tls-port={free_port(address)}",
    ]


@contextlib.contextmanager
def proxy_variables() -> Iterator[dict[str, str]]:
    """Reserve the proxy's port, and yield the variables as OpenShift writes them."""
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        proxy = f"http://127.0.0.1:{refusing.getsockname()[1]}"
        yield {"HTTP_PROXY": proxy, "HTTPS_PROXY": proxy, "NO_PROXY": ".cluster.local,.svc,127.0.0.0/8"}


@contextlib.contextmanager
def disrupted(api: Api, node: str) -> Iterator[None]:
    """Taint a node as Karpenter does before it evicts the pods."""
    api.merge(f"/api/v1/nodes/{node}", {"spec": {"taints": [DISRUPTED]}})
    try:
        yield
    finally:
        api.merge(f"/api/v1/nodes/{node}", {"spec": {"taints": None}})
