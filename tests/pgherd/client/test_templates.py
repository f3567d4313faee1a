"""What commands and the console say about templates."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.client.views.templates import awaited, cells, consequences, templates_of, tenant_note
from pgherd.plan.tenants.templates import INTERRUPTED
from pgjobs.keys import REFRESH_TEMPLATES

TEMPLATES = {"templates": {"shop": {"source": {"name": "acid-shop", "database": "shop"}}}}
NEW = {"name": "shop", "source": "preview/acid-shop/shop"}
READY = NEW | {"refreshed": "2026-03-02T03:00:00Z", "size": 2**31, "branches": 12, "fullBecause": "it cannot"}
FAILED = {"problem": "a column has no rule", "retryAt": "T"}
ENDED = {"problem": INTERRUPTED, "retryAt": "T"}


def cluster(*entries: Any, request: str = "") -> Any:
    metadata = {"namespace": "preview", "annotations": {REFRESH_TEMPLATES: request}}
    return {"metadata": metadata, "spec": TEMPLATES, "status": {"templates": list(entries)}}


@pytest.mark.parametrize(
    ("resource", "expected"),
    [
        (cluster(), ("template shop: its refresh begins", False)),
        (cluster(READY | FAILED | {"source": "a/previous/one"}), ("template shop: its refresh begins", False)),
        (cluster(NEW | {"waitsFor": "it is busy"}), ("template shop: waiting, because it is busy", False)),
        (cluster(NEW | FAILED), ("template shop: a column has no rule. Next attempt at T", True)),
        (cluster(NEW | ENDED | {"failures": 1}), (f"template shop: {INTERRUPTED}. Next attempt at T", False)),
        (cluster(NEW | ENDED | {"failures": 3}), (f"template shop: {INTERRUPTED}. Next attempt at T", True)),
        (cluster(NEW | FAILED | {"refreshing": "T"}), ("template shop: refreshing since T", False)),
        (cluster(READY, request="now"), ("template shop: its refresh begins", False)),
        (cluster(READY | {"request": "now"}, request="now"), None),
        (cluster(READY | FAILED), None),
        (cluster() | {"spec": TEMPLATES | {"hibernated": True}}, None),
    ],
)
def test_only_the_first_and_a_requested_refresh_are_awaited(resource: Any, expected: Any) -> None:
    assert awaited(resource) == expected


def test_the_rows_of_the_status() -> None:
    ready, removed = map(cells, templates_of(cluster(READY, {"name": "old"})))
    assert ready[2:] == ("2.0 GiB", "12", "full: it cannot", "")
    assert removed == ("old", "-", "-", "0", "-", "being dropped")
    assert tenant_note({"message": "a note", "from": "shop", "expires": "T"}) == "a note; from shop, until T"


def test_a_preview_names_what_an_edit_drops() -> None:
    def masking(*receivers: str, **tables: str) -> Any:
        return {"masking": {"shop": {"receivers": list(receivers), "tables": tables}}}

    assert dict(consequences(masking("a/b", "c/d"), masking("c/d", notes="empty"))) == {
        "cluster a/b drops its template of shop, and all of its branches": True,
        "cluster c/d refreshes its template of shop. Its branches keep their rows": False,
    }
    assert list(dict(consequences(masking("a/b"), {})).values()) == [True]
    assert dict(consequences(TEMPLATES, {})) == {"template shop and its spares are dropped. Its branches stay": False}
    assert not dict(consequences(TEMPLATES | masking("a/b"), TEMPLATES | masking("a/b", "c/d")))
