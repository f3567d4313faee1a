"""The endpoints, which all run with the user's permissions.

Errors keep the API server's status and have the body ``{"error": "…"}``. A missing object is 404 with ``{}``. Unlike in
the Zalando UI, a refused write is never reported as a success.
"""

from __future__ import annotations

import asyncio
import json
import os
from collections.abc import Awaitable, Callable, Mapping
from typing import Any

from starlette.responses import JSONResponse, Response

from pgherd.client.manifests.field_owners import CONSOLE, CONSOLE_EDIT
from pgherd.client.objects import Object
from pgherd.client.session import Session
from pgherd.client.settings import of_cluster
from pgherd.client.views.operators import operators
from pgherd.errors import Forbidden, KubernetesError, ManifestError, NotFound, PgherdError
from pgherd.facts.deletion_protection import refusal_for
from pgherd.facts.key import Key
from pgherd.kube.client import Selection
from pgherd.kube.resources import DEPLOYMENTS, PODS, POSTGRESQLS, SERVICES, STATEFUL_SETS, Resource
from pgherd.plain_http import http_get
from pgherd.ui.fleet import Row
from pgherd.ui.page_request import PageRequest, failure
from pgherd.ui.zalando_api.settings import teams, ui_configuration
from pgherd.ui.zalando_api.summaries import base_backup, summary
from pgherd.ui.zalando_api.updates import check_name, patch_of

Handler = Callable[[PageRequest], Awaitable[Any]]
PATIENCE = 10.0
"""Seconds for an answer of the operator."""
LARGEST = 16 * 2**20
"""Bytes of a request."""


async def answer(request: PageRequest, handler: Handler) -> Response:
    """Run an endpoint and return its result or error as JSON."""
    try:
        content = await handler(request)
    except NotFound:
        return JSONResponse({}, 404)
    except PgherdError as error:
        return JSONResponse({"error": str(error)}, _status(error))
    return Response() if content is None else JSONResponse(content)


def _status(error: PgherdError) -> int:
    if isinstance(error, ManifestError):
        return 400
    return error.code if isinstance(error, KubernetesError) and error.code >= 400 else failure(error).status


async def configuration(request: PageRequest) -> Any:
    rows = await request.rows()
    namespaces = {*(row.namespace for row in rows), *request.console.changes.namespaces}
    return ui_configuration(os.environ, namespaces, writes=request.person.identity.writes)


async def own_teams(request: PageRequest) -> Any:
    return teams(os.environ, (row.team for row in await request.rows()))


async def namespaces(request: PageRequest) -> Any:
    return sorted({row.namespace for row in await request.rows()})


async def postgresqls(request: PageRequest) -> Any:
    places = await request.places()
    where = (
        [""] if places.everywhere and not places.namespaces else sorted({row.namespace for row in await request.rows()})
    )
    lists = await asyncio.gather(*(request.kube.list(POSTGRESQLS.whole(), Selection(place)) for place in where))
    return [summary(resource) for resources in lists for resource in resources]


async def postgresql(request: PageRequest) -> Any:
    return await _whole(request, POSTGRESQLS)


async def update(request: PageRequest) -> Any:
    """Answers with the manifest as the API server has it afterwards."""
    requested = (await _body(request)).get("spec") or {}
    resource = await _whole(request, POSTGRESQLS)
    patch = {"spec": patch_of(requested, resource["spec"])}
    version = resource["metadata"]["resourceVersion"]
    return await request.kube.patch(POSTGRESQLS.whole().at(*request.key), patch, version=version, manager=CONSOLE_EDIT)


async def delete(request: PageRequest) -> None:
    """Delete the resource. This endpoint has no confirmation, so deletion protection still applies."""
    if refusal := refusal_for(await _whole(request, POSTGRESQLS)):
        raise Forbidden(refusal, code=403)
    await request.kube.delete(POSTGRESQLS.at(*request.key))


async def create(request: PageRequest) -> Any:
    manifest = await _body(request)
    check_name(manifest.get("metadata") or {})
    await request.kube.create(POSTGRESQLS, manifest, manager=CONSOLE)
    return {}


async def service(request: PageRequest) -> Any:
    return await _whole(request, SERVICES)


async def statefulset(request: PageRequest) -> Any:
    return await _whole(request, STATEFUL_SETS)


async def pods(request: PageRequest) -> Any:
    """Only their metadata: labels tell the roles."""
    labels = (await _whole(request, STATEFUL_SETS))["spec"]["selector"].get("matchLabels") or {}
    pods = await request.kube.list(PODS.whole(), Selection.with_labels(request.key.namespace, labels))
    return [pod["metadata"] for pod in pods]


async def pooler(request: PageRequest) -> Any:
    return await request.kube.get(DEPLOYMENTS.whole().at(request.key.namespace, f"{request.key.name}-pooler"))


async def stored_clusters(request: PageRequest) -> Any:
    return sorted({row.name for row in await request.rows() if row.archived})


async def stored_versions(request: PageRequest) -> Any:
    return [(await _stored(request))["metadata"]["uid"]]


async def stored_backups(request: PageRequest) -> Any:
    """Read by a member of the cluster, which has the keys of the archive."""
    resource = await _stored(request)
    metadata = resource["metadata"]
    if request.http.path_params["uid"] != metadata["uid"]:
        raise NotFound("no pod can read the archive of a deleted cluster", code=404)
    session = request.session_in(metadata["namespace"])
    content = await request.console.archives.content(request.person.key, session, metadata["name"], state=None)
    return [base_backup(backup) for backup in content.backups]


async def operator_status(request: PageRequest) -> Any:
    return await _of_all(request, "/status/")


async def worker_queue(request: PageRequest) -> Any:
    return await _of_all(request, f"/workers/{request.http.path_params['worker']}/queue")


async def worker_logs(request: PageRequest) -> Any:
    return await _of_all(request, f"/workers/{request.http.path_params['worker']}/logs")


async def cluster_logs(request: PageRequest) -> Any:
    """Return the operator's log for a cluster that the user may see."""
    metadata = (await _whole(request, POSTGRESQLS))["metadata"]
    return await _operator(request, f"/clusters/{metadata['namespace']}/{metadata['name']}/logs/")


HERE = "{namespace}/{name}"
ENDPOINTS: tuple[tuple[str, Handler, str], ...] = (
    ("/config", configuration, "GET"),
    ("/teams", own_teams, "GET"),
    ("/namespaces", namespaces, "GET"),
    ("/postgresqls", postgresqls, "GET"),
    (f"/postgresqls/{HERE}", postgresql, "GET"),
    (f"/postgresqls/{HERE}", update, "POST"),
    (f"/postgresqls/{HERE}", delete, "DELETE"),
    ("/create-cluster", create, "POST"),
    (f"/services/{HERE}", service, "GET"),
    (f"/statefulsets/{HERE}", statefulset, "GET"),
    (f"/statefulsets/{HERE}/pods", pods, "GET"),
    (f"/pooler/{HERE}", pooler, "GET"),
    ("/stored_clusters", stored_clusters, "GET"),
    ("/stored_clusters/{stored}", stored_versions, "GET"),
    ("/stored_clusters/{stored}/{uid}", stored_backups, "GET"),
    ("/operator/status", operator_status, "GET"),
    ("/operator/workers/{worker:int}/queue", worker_queue, "GET"),
    ("/operator/workers/{worker:int}/logs", worker_logs, "GET"),
    (f"/operator/clusters/{HERE}/logs", cluster_logs, "GET"),
)


async def _whole(request: PageRequest, resource: Resource[Any]) -> Object:
    found: dict[str, Any] = await request.kube.get(resource.whole().at(*request.key))
    return found


async def _body(request: PageRequest) -> Mapping[str, Any]:
    """Raises ManifestError for anything but an object."""
    body = b""
    async for piece in request.http.stream():
        body += piece
        if len(body) > LARGEST:
            raise ManifestError("the request is larger than 16 MiB", ())
    try:
        content = json.loads(body)
    except ValueError:
        content = None
    if not isinstance(content, Mapping):
        raise ManifestError("the request is not a JSON object", ())
    return content


async def _stored(request: PageRequest) -> Object:
    """Return the first visible archived cluster with this name. These endpoints have no namespace."""
    name = request.http.path_params["stored"]
    row: Row | None = next((row for row in await request.rows() if row.name == name and row.archived), None)
    if row is None:
        raise NotFound(f"no cluster {name} has an archive", code=404)
    found: dict[str, Any] = await request.kube.get(POSTGRESQLS.whole().at(*Key(row.namespace, row.name)))
    return found


async def _of_all(request: PageRequest, path: str) -> Any:
    """Query the operator for fleet-wide data, if the user may list all clusters."""
    if not (await request.places()).everywhere:
        raise Forbidden("this needs the right to list postgresqls in all namespaces", code=403)
    return await _operator(request, path)


async def _operator(request: PageRequest, path: str) -> Any:
    address = os.environ.get("OPERATOR_API_URL") or await _leader(request)
    try:
        async with asyncio.timeout(PATIENCE):
            response = await http_get(f"{address.rstrip('/')}{path}", {})
            return json.loads(response.body)
    except (OSError, TimeoutError, ValueError) as error:
        raise PgherdError(f"the operator does not answer at {address}: {error or 'no answer in time'}") from None


async def _leader(request: PageRequest) -> str:
    """Read the leader's address from its Lease, with the user's permissions."""
    settings = await of_cluster(request.session_in(request.kube.namespace))
    namespace = settings.namespace or request.kube.namespace
    states = await operators(Session(request.kube, namespace))
    address = next((state.address for state in states if state.address), "")
    if not address:
        raise PgherdError(f"no operator is the leader in namespace {namespace}. To fix: set OPERATOR_API_URL")
    return address
