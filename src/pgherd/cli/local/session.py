"""A connection to the local cluster, whatever else is configured."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from pgherd.cli.local.home import Home
from pgherd.client.session import Session
from pgherd.kube.client import connect


@asynccontextmanager
async def local_session(home: Home) -> AsyncIterator[Session]:
    """Connect to the local cluster for the duration of the block."""
    kube = await connect(home.kubeconfig)
    try:
        yield Session(kube, kube.namespace)
    finally:
        await kube.close()
