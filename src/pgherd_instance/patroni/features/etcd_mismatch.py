"""A member does not start a second cluster in the wrong etcd.

A new address may lead to the same etcd or to another one, which the operator cannot know. In another one, the first
restarted member would find no leader and become a second primary. The same follows from a changed prefix or API
version.

So a stopped member that finds no leader waits if the store is empty, or has other addresses than the last leader's.
It does not become healthy, so a rolling update ends there. Only the last leader may begin in such a store, because the
others may lack its commits, and only while no other pod is a primary.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Mapping
from typing import Any
from urllib.parse import urlsplit

import urllib3
from patroni.exceptions import DCSError

from pgherd_instance.config.dcs import etcd_addresses
from pgherd_instance.config.environment import host_port
from pgherd_instance.dcs.kubernetes_api import Api, ApiError
from pgherd_instance.system.patching import Original, wrap
from pgjobs.keys import COPY_OF, LAST_ETCD, LAST_LEADER

logger = logging.getLogger(__name__)

ANSWER = 3.0
LEADERS = ("primary", "master", "standby_leader")


class Mismatch(DCSError):  # type: ignore[misc]
    """Patroni treats this like an etcd that does not answer."""


def install() -> None:
    wrap("patroni.ha.Ha.load_cluster_from_dcs", _load_and_check)


def _load_and_check(load: Original, ha: Any) -> None:
    load(ha)
    api = Api.of(ha.patroni.config)
    if api and ha.cluster.is_unlocked() and not ha.state_handler.is_running():
        is_empty = ha.cluster.initialize is None
        if reason := _obstacle(ha.patroni, api, is_empty=is_empty):
            message = f"etcd has no {'cluster' if is_empty else 'leader'} below {ha.dcs.client_path('')}, {reason}"
            logger.error("%s", message)
            raise Mismatch(message)


def _obstacle(patroni: Any, api: Api, *, is_empty: bool) -> str:
    """Return why this member must wait, or "". A cluster that finds its keys starts without the API server."""
    try:
        lock = _copied_lock(patroni, api)
        is_moved = LAST_ETCD in lock and set(lock[LAST_ETCD].split(",")).isdisjoint(etcd_addresses(patroni.config))
        if not is_empty and not is_moved:
            return ""
        pods = api.other_pods()
    except ApiError as error:
        return f"and Kubernetes cannot be asked who led it: {error}" if is_empty else ""
    if primary := next((pod["metadata"]["name"] for pod in pods if _leads(patroni, pod)), ""):
        return f"but {primary} runs as its primary. Give this member the etcd settings of {primary}"
    last = lock.get(LAST_LEADER)
    if not last or (last == api.member and not patroni.postgresql.data_directory_empty()):
        return ""
    accept = f"kubectl annotate configmap {api.scope}-leader {LAST_LEADER}-"
    return f"and {last} was the last primary. Waiting for its data. To give up its last commits: {accept}"


def _copied_lock(patroni: Any, api: Api) -> Mapping[str, str]:
    """Return the annotations of the lock's copy; none if it is that of an earlier cluster of this name."""
    annotations = (api.metadata(f"configmaps/{api.scope}-leader") or {}).get("annotations") or {}
    return annotations if annotations.get(COPY_OF) == patroni.dcs.client_path("") else {}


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
