"""The Delete page. The user confirms by typing the cluster's name."""

from __future__ import annotations

from datetime import UTC, datetime

from pgherd.client.deletion import delete_confirmed
from pgherd.client.views.overview import find
from pgherd.client.views.preview import preview_cluster
from pgherd.errors import PgherdError
from pgherd.facts.deletion_protection import refusal_for
from pgherd.plan.deletion.preview import deletion_preview
from pgherd.ui.page_request import Page, PageRequest, go_to


async def delete(request: PageRequest) -> Page:
    """Preview the deletion (GET) or perform it (POST). The UID protects a newer cluster of the same name."""
    key, mistyped = request.key, False
    resource = await find(request.session, key.name)
    refusal = refusal_for(resource)
    ahead = await preview_cluster(request.session, key.name, "")
    request.unread.sentences.extend(ahead.unread)
    options = ahead.config.kubernetes
    confirmation = {
        options.delete_annotation_date_key: f"{datetime.now(UTC):%Y-%m-%d}",
        options.delete_annotation_name_key: key.name,
    }
    confirmation = {name: value for name, value in confirmation.items() if name}
    if request.http.method == "POST":
        if refusal:
            raise PgherdError(refusal)
        form = await request.http.form()
        if form.get("uid") != resource["metadata"]["uid"]:
            raise PgherdError(f"{key} was deleted and recreated since this page was opened. To fix: open it again")
        mistyped = str(form.get("name", "")).strip() != str(key)
        if not mistyped:
            unlisted = await delete_confirmed(request.kube, resource, confirmation)
            return go_to(
                "/", f"{key} is being deleted." + (unlisted and f" Recovery will not list it, because {unlisted}.")
            )
    outlook = deletion_preview(ahead.planned.observed, ahead.config, datetime.now(UTC))
    content = {"key": key, "outlook": outlook, "confirmation": confirmation, "uid": resource["metadata"]["uid"]}
    content["refusal"] = refusal
    status = 422 if mistyped else 200
    return Page("deletion.html", {**content, "mistyped": mistyped, "offers": await request.offers()}, key, status)
