"""Keeps a short ``loop_wait`` from doubling the requests to Kubernetes.

Patroni reads the addresses of the API servers once per cycle, and has no setting for that. We keep the interval of its
default cycle. After a failed request, it reads them at once in any case.

Reading them needs a permission in the namespace ``default``, which the chart does not grant to pods elsewhere. Patroni
then uses the Service. Its warning about that is only logged if the user has asked for the addresses.
"""

from __future__ import annotations

import logging
import os
from typing import Any

from pgherd_instance.system.patching import Original, wrap

LEAST_INTERVAL = 10


def install() -> None:
    wrap("patroni.dcs.kubernetes.K8sClient.ApiClient.set_api_servers_cache_ttl", _keep_longer)
    logging.getLogger("patroni.dcs.kubernetes").addFilter(is_worth_logging)


def is_worth_logging(record: logging.LogRecord) -> bool:
    return "KUBERNETES_BYPASS_API_SERVICE" in os.environ or "Disabling 'bypass_api_service'" not in str(record.msg)


def _keep_longer(set_interval: Original, client: Any, seconds: int) -> None:
    set_interval(client, max(seconds, LEAST_INTERVAL))
