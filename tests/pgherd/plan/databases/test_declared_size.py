"""The record of declared privileges fits into the 256 KiB that Kubernetes allows for annotations."""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import replace
from hashlib import sha256

import pytest

from pgherd.errors import ManifestError
from pgherd.facts.databases.declared import Declared, Grant
from pgherd.plan.comparison.declared import declared, with_declared
from pgjobs.keys import DECLARED
from tests.pgherd.plan.worlds import LEADER, decoded, make_cluster


def on_tables(tables: Iterable[str], *privileges: str) -> Declared:
    return Declared(
        grants=frozenset(Grant("shop", "app", "public", name, one) for name in tables for one in privileges)
    )


def annotation(record: Declared) -> str:
    cluster = make_cluster([LEADER])
    manifest = with_declared(cluster.observed, replace(cluster.context, declared=record), {"metadata": {}})
    return manifest["metadata"]["annotations"][DECLARED]


def read(text: str) -> Declared:
    return declared(decoded({"kind": "StatefulSet", "metadata": {"annotations": {DECLARED: text}}}))


def test_the_largest_allowed_number_fits() -> None:
    record = on_tables((f"customer_orders_{number}" for number in range(5000)), "SELECT", "INSERT", "UPDATE", "DELETE")
    text = annotation(record)
    assert len(text) < 128 * 1024
    assert read(text) == record
    assert not read(text[:1000]), "a damaged record counts as empty"


def test_earlier_releases_can_read_a_small_record() -> None:
    assert json.loads(annotation(on_tables(["a"], "SELECT"))) == {"grants": [["shop", "app", "public", "a", "SELECT"]]}


def test_names_that_do_not_compress_are_reported() -> None:
    tables = (sha256(b"%d" % number).hexdigest()[:63] for number in range(6000))
    with pytest.raises(ManifestError, match=r"spec\.grants: .* all tables of a schema"):
        annotation(on_tables(tables, "SELECT"))
