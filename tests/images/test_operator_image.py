"""The operator image runs as any user, without capabilities and with a read-only root."""

from __future__ import annotations

from pathlib import Path

from images.containers import Container, Security


def test_any_user_without_rights(operator_root: Path, tmp_path: Path) -> None:
    restricted = Security(user=54321, group=54321, read_only=True, may_gain=False)
    container = Container(operator_root, tmp_path / "pod", restricted, {"PATH": "/opt/pgherd/bin:/usr/bin:/bin"})
    try:
        container.start("pgherd", "explain", "spec.podSecurityRestricted")
        assert container.ended() == 0, container.log.read_text()
        assert "restricted Pod Security Standard" in container.log.read_text()
    finally:
        container.end()
