"""The templates of a cluster, for ``pgherd status``, ``pgherd wait``, previews and the console."""

from __future__ import annotations

import re
from collections.abc import Iterator

from pgherd.client.objects import Object, age
from pgherd.client.views.members import readable
from pgherd.facts.objects.templates import ListedTemplate, templates_in
from pgjobs.keys import REFRESH_TEMPLATES

HEADER = ("TEMPLATE", "AGE", "SIZE", "BRANCHES", "COPIES", "NOTE")
INTERRUPTIONS = 3
"""Number of interrupted refreshes in a row after which a command stops waiting."""
_INTERRUPTION = re.compile(
    "the refresh was (interrupted|cancelled)|terminating connection|server closed the connection|"
    "the database system is|[Cc]onnection refused"
)


def templates_of(resource: Object) -> tuple[ListedTemplate, ...]:
    """Return ``status.templates`` of a ``postgresql`` resource."""
    status = resource.get("status")
    return templates_in(status) if isinstance(status, dict) else ()


def cells(template: ListedTemplate) -> tuple[str, ...]:
    """Return the row for :data:`HEADER`."""
    copies = "thin" if template.thin else f"full: {template.full_because}" if template.full_because else "-"
    figures = (age(template.refreshed), readable(template.size)) if template.refreshed else ("-", "-")
    return (template.name, *figures, str(template.branches), copies, _note(template))


def tenant_note(tenant: Object) -> str:
    """Return the note for an entry of ``status.tenants``. That of a branch has its origin and its expiry."""
    branch = f"from {tenant['from']}, until {tenant.get('expires')}" if "from" in tenant else ""
    return "; ".join(filter(None, (tenant.get("message"), branch)))


def awaited(resource: Object) -> tuple[str, bool] | None:
    """Return why a template lacks its first or a requested refresh, and True if the user must act; None if none does.

    Other refreshes are routine, so no command waits for them. A cluster without a primary makes none.
    """
    spec = resource.get("spec") or {}
    if spec.get("hibernated") or spec.get("standby") or spec.get("numberOfInstances") == 0:
        return None
    listed, metadata = {one.name: one for one in templates_of(resource)}, resource["metadata"]
    request, missing = (metadata.get("annotations") or {}).get(REFRESH_TEMPLATES, ""), []
    for name, entry in _section(spec, "templates").items():
        one, source = listed.get(name, ListedTemplate(name=name)), entry.get("source") or {}
        desired = f"{source.get('namespace') or metadata['namespace']}/{source.get('name')}/{source.get('database')}"
        if one.source != desired or not one.refreshed or request not in ("", one.request):
            needs_user = one.source == desired and bool(one.problem) and not (one.refreshing or _may_pass(one))
            note = _note(one) if one.source == desired else ""
            missing.append((f"template {name}: {note or 'its refresh begins'}", needs_user))
    return max(missing, key=lambda one: one[1], default=None)


def consequences(live: Object, edited: Object) -> Iterator[tuple[str, bool]]:
    """Yield what an edit of ``spec`` does to templates and branches, each with True if it drops branches."""
    before, after = _section(live, "templates"), _section(edited, "templates")
    for name in sorted(before.keys() | after.keys()):
        old, new = (section.get(name, {}).get("source") for section in (before, after))
        if old not in (None, new):
            yield f"template {name} and its spares are dropped. Its branches stay", False
        if new not in (None, old):
            yield f"template {name} gets the masked rows of database {new.get('database')} of {new.get('name')}", False
    for database, rules in _section(live, "masking").items():
        present = _section(edited, "masking").get(database, {})
        for receiver in rules.get("receivers") or ():
            if receiver not in (present.get("receivers") or ()):
                yield f"cluster {receiver} drops its template of {database}, and all of its branches", True
            elif present.get("tables") != rules.get("tables"):
                yield f"cluster {receiver} refreshes its template of {database}. Its branches keep their rows", False


def _may_pass(template: ListedTemplate) -> bool:
    """True if the end of a pod has interrupted the refresh. If that keeps happening, the refresh may be its cause."""
    return bool(template.retry_at and _INTERRUPTION.search(template.problem)) and template.failures < INTERRUPTIONS


def _section(spec: Object, name: str) -> dict[str, Object]:
    entries = spec.get(name)
    return {key: one for key, one in entries.items() if isinstance(one, dict)} if isinstance(entries, dict) else {}


def _note(template: ListedTemplate) -> str:
    if template.refreshing:
        return f"refreshing since {template.refreshing}"
    if template.problem:
        return f"{template.problem}. Next attempt at {template.retry_at}" if template.retry_at else template.problem
    if template.waits_for:
        return f"waiting, because {template.waits_for}"
    return template.copy_problem if template.source else "being dropped"
