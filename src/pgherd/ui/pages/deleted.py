"""The pages that list deleted clusters and plan their restore. Both start a temporary pod, so they answer only POST."""

from __future__ import annotations

from pgherd.api.types import DNS_SUBDOMAIN
from pgherd.client.manifests.yaml_text import dump
from pgherd.client.recovery.deleted import deleted_archives, purpose_of
from pgherd.client.recovery.retired import plan_restore
from pgherd.client.recovery.timestamps import spelled
from pgherd.client.session import Session
from pgherd.errors import Invalid
from pgherd.facts.key import Key
from pgherd.ui.change_preview import Draft
from pgherd.ui.page_request import Page, PageRequest
from pgherd.ui.pages.editor import creation


async def archives(request: PageRequest) -> Page:
    """List the archives of a namespace that no cluster has."""
    session = await _session(request)
    content = {"namespace": session.namespace, "archives": await deleted_archives(session), "purpose_of": purpose_of}
    return Page("deleted.html", {**content, "offers": await request.offers(session.namespace)})


async def restore(request: PageRequest) -> Page:
    """Show the plan of the cluster that an archive brings back."""
    session, form = await _session(request), await request.http.form()
    name, uid, text = (str(form.get(field, "")) for field in ("name", "uid", "at"))
    planned = await plan_restore(session, name, uid=uid, at=spelled(request.clock.read_target(text)))
    manifest, notes = planned.manifest, (*planned.warnings, *planned.notes)
    key = Key(session.namespace, manifest["metadata"]["name"])
    return await creation(request, key, manifest, Draft(dump(manifest), manifest), notes)


async def _session(request: PageRequest) -> Session:
    namespace = str((await request.http.form()).get("namespace", "")).strip()
    if not DNS_SUBDOMAIN.fullmatch(namespace):
        raise Invalid(f"{namespace!r} is not the name of a namespace", code=422)
    return request.session_in(namespace)
