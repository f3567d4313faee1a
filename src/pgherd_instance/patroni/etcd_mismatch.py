"""A member does not start a second cluster in the wrong etcd.

A new address may lead to the same etcd or to another one, which the operator cannot know. In another one, the first
restarted member would find no leader and become a second primary. The same follows from a changed prefix or API
version.

So a stopped member that finds no state asks the cluster's other pods, and waits as long as one of them is a primary. It
does not become healthy, so a rolling update ends there.
"""

from __future__ import annotations

import json
import logging
from typing import Any
from urllib.parse import urlsplit

import patroni.postgresql  # noqa: F401 - it and patroni.ha import each other, and only this order works
import urllib3
from patroni.exceptions import DCSError
from patroni.ha import Ha

from pgherd_instance.config.environment import host_port
from pgherd_instance.store.kubernetes_api import Api, ApiError

logger = logging.getLogger(__name__)

ANSWER = 3.0
LEADERS = ("primary", "master", "standby_leader")


class Mismatch(DCSError):  # type: ignore[misc]
    """Patroni treats this like an etcd that does not answer."""


def install() -> None:
    """Patch Patroni before it starts."""
    load = Ha.load_cluster_from_dcs

    def load_and_check(self: Any) -> None:
        load(self)
        is_empty = self.cluster.initialize is None and self.cluster.is_unlocked()
        if is_empty and not self.state_handler.is_running() and (reason := _objection(self.patroni)):
            message = f"etcd has no cluster below {self.dcs.client_path('')}, {reason}"
            logger.error("%s", message)
            raise Mismatch(message)

    Ha.load_cluster_from_dcs = load_and_check


def _objection(patroni: Any) -> str:
    api = Api.of(patroni.config)
    try:
        pods = api.other_pods() if api else []
    except ApiError as error:
        return f"and the other pods cannot be listed: {error}"
    primary = next((pod["metadata"]["name"] for pod in pods if _leads(patroni, pod)), "")
    return primary and f"but {primary} runs as its primary. Give this member the etcd settings of {primary}"


def _leads(patroni: Any, pod: Any) -> bool:
    address, own = pod.get("status", {}).get("podIP"), urlsplit(patroni.api.connection_string)
    if not address or not own.port:
        return False
    url = own._replace(netloc=host_port(address, own.port)).geturl()
    try:
        status = json.loads(patroni.request.request("GET", url, timeout=ANSWER, retries=0).data)
    except (urllib3.exceptions.HTTPError, ValueError):
        return False
    is_member = status.get("patroni", {}).get("scope") == patroni.config["scope"]
    return bool(is_member and status.get("state") == "running" and status.get("role") in LEADERS)
