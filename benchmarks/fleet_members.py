"""Simulated members for ``fleet.py``: their objects, and the answers of an idle Patroni at an address of their own."""

from __future__ import annotations

import resource
from datetime import UTC, datetime
from ipaddress import IPv4Network
from typing import Any

from aiohttp import web

from pgherd.patroni.client import PORT

LOOP_WAIT = 10.0
TAGS = {
    "volume": {"size": 1024, "used": 9},
    "slow": {"sessions": 0},
    "settings": True,
    "replication": {"mode": "stream"},
    "inspection": {"differences": [], "unread": [], "catalogs": "0123456789ab"},
}


def now() -> str:
    return datetime.now(UTC).isoformat()


class Members:
    """Answers for all pods that :meth:`pod` has returned. ``questions`` counts the requests."""

    def __init__(self, network: str) -> None:
        self._free = IPv4Network(network).hosts()
        self._names: dict[str, tuple[str, int]] = {}
        self._runner = web.ServerRunner(web.Server(self._answer, access_log=None))
        self.questions = 0

    def pod(self, statefulset: dict[str, Any], ordinal: int) -> dict[str, Any]:
        cluster, template = statefulset["metadata"]["name"], statefulset["spec"]["template"]
        address = str(next(self._free))
        self._names[address] = cluster, ordinal
        labels = template["metadata"]["labels"] | {"spilo-role": "replica" if ordinal else "master"}
        volumes = [*template["spec"].get("volumes", ()), {"name": "pgdata", "emptyDir": {}}]
        return {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": template["metadata"] | {"name": f"{cluster}-{ordinal}", "labels": labels},
            "spec": template["spec"] | {"volumes": volumes},
            "status": {
                "phase": "Running",
                "podIP": address,
                "conditions": [{"type": "Ready", "status": "True"}],
                "containerStatuses": [{"name": "postgres", "ready": True, "state": {"running": {}}}],
            },
        }

    async def start(self) -> None:
        _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
        await self._runner.setup()
        for address in self._names:
            await web.TCPSite(self._runner, address, PORT).start()

    async def stop(self) -> None:
        await self._runner.cleanup()

    async def _answer(self, request: web.BaseRequest) -> web.Response:
        self.questions += 1
        cluster, ordinal = self._names[request.get_extra_info("sockname")[0]]
        answers = {"/cluster": _cluster(cluster), "/config": {"failsafe_mode": False}}
        response = web.json_response(answers.get(request.path) or _status(cluster, ordinal))
        response.force_close()
        return response


def _cluster(name: str) -> dict[str, Any]:
    leader = {"name": f"{name}-0", "role": "leader", "state": "running", "timeline": 1, "tags": TAGS}
    return {"members": [leader, leader | {"name": f"{name}-1", "role": "replica", "state": "streaming", "lag": 0}]}


def _status(cluster: str, ordinal: int) -> dict[str, Any]:
    role = {"role": "replica", "replication_state": "streaming"} if ordinal else {"role": "primary"}
    patroni = {"name": f"{cluster}-{ordinal}", "scope": cluster, "version": "4.1.0"}
    return {"state": "running", "timeline": 1, "server_version": 180000, "patroni": patroni, **role}


def lock(statefulset: dict[str, Any]) -> dict[str, Any]:
    """Return the leader lock, renewed now."""
    name, labels = statefulset["metadata"]["name"], statefulset["spec"]["selector"]["matchLabels"]
    held = {"leader": f"{name}-0", "renewTime": now(), "ttl": "30", "optime": "50331648", "transitions": "0"}
    metadata = {"name": f"{name}-leader", "labels": labels, "annotations": held}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}
