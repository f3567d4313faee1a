"""The operator image runs as any user, without capabilities and with a read-only root."""

from __future__ import annotations

from pathlib import Path

from tests.pgherd_instance.api_server import ApiServer
from tests.support.host.addresses import free_port
from tests.system.images.containers import Container, Security

RESTRICTED = Security(user=54321, group=54321, read_only=True, may_gain=False)
PATH = {"PATH": "/opt/pgherd/bin:/usr/bin:/bin"}


def test_any_user_without_rights(operator_root: Path, tmp_path: Path) -> None:
    container = Container(operator_root, tmp_path / "pod", RESTRICTED, PATH)
    try:
        container.start("pgherd", "explain", "spec.podSecurityRestricted")
        assert container.ended() == 0, container.log.read_text()
        assert "restricted Pod Security Standard" in container.log.read_text()
    finally:
        container.end()


def test_the_operator_gets_ready(api: ApiServer, operator_root: Path, tmp_path: Path) -> None:
    (operator_root / "kubeconfig").touch()
    container = Container(operator_root, tmp_path / "pod", RESTRICTED, PATH, {"/kubeconfig": api.kubeconfig}, ["/tmp"])
    address = f"127.0.0.1:{free_port('127.0.0.1')}"
    try:
        container.start("pgherd", "--kubeconfig", "/kubeconfig", "run", "--listen", address)
        answer = container.wait("it is ready", lambda: container.exec("curl", "-sf", f"http://{address}/readyz"))
        assert answer == '"OK"'
    finally:
        container.end()
