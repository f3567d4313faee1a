"""Objects that need a multipart upload are streamed from one remote store to another."""

from __future__ import annotations

import random
import uuid

from pgarchive.copy.stores import copy_large, explain
from pgarchive.errors import Refused
from pgarchive.store import Store, open_store
from pgarchive.store.remote import PART
from pgarchive.system.memory import Budget
from tests.support.stores.google_storage import Storage


def test_an_object_of_several_parts_arrives_unchanged(storage: Storage, store: Store) -> None:
    source, content = open_store(storage.variables(uuid.uuid4().hex)), random.Random(1).randbytes(PART + (3 << 20))
    source.write("part", [content])
    copy_large(source, store, "part", len(content), Budget())
    assert b"".join(store.read("part")) == content


def test_a_refusal_names_the_secret_only_if_the_copy_has_one() -> None:
    copy, refusal = {"WALG_S3_PREFIX": "s3://far/spilo/acid-shop/wal/18"}, Refused("s3://far/spilo/acid-shop: denied")
    assert "To fix: give the pods' identity access" in explain(refusal, copy)
    assert "To fix: check the credentials in" in explain(refusal, {**copy, "AWS_SECRET_ACCESS_KEY": "key"})
