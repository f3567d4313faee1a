"""``pgherd clone`` refuses an impossible name before it connects."""

from __future__ import annotations

from pathlib import Path

import pytest

from pgherd.cli.invocation import Invocation
from pgherd.cli.recovery.clone import CloneOptions, clone
from pgherd.errors import PgherdError


async def test_a_name_with_a_namespace_is_refused(tmp_path: Path) -> None:
    options = CloneOptions("", name="dev/acid-staging", dry_run=True, is_writable=True, refresh=True)
    with pytest.raises(PgherdError, match=r"--as dev/acid-staging cannot be .* for example dev-acid-staging"):
        await clone(Invocation(kubeconfig=tmp_path / "missing"), "acid-shop", options)
