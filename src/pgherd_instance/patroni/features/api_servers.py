"""Keeps a short ``loop_wait`` from doubling the requests to Kubernetes.

Patroni reads the addresses of the API servers once per cycle, and has no setting for that. We keep the interval of its
default cycle. After a failed request, it reads them at once in any case.
"""

from __future__ import annotations

from typing import Any

from pgherd_instance.system.patching import Original, wrap

LEAST_INTERVAL = 10


def install() -> None:
    wrap("patroni.dcs.kubernetes.K8sClient.ApiClient.set_api_servers_cache_ttl", _keep_longer)


def _keep_longer(set_interval: Original, client: Any, seconds: int) -> None:
    set_interval(client, max(seconds, LEAST_INTERVAL))
