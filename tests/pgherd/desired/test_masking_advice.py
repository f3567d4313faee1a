"""A mistake in ``spec.masking`` is a warning with its field. The cluster stays managed."""

from __future__ import annotations

import pytest

from pgherd.desired.advice.advice import advice
from tests.pgherd.desired.contexts import context, manifest


def warnings(tables, version="18"):
    ctx = context(manifest(postgresql={"version": version}, masking={"shop": {"tables": tables}}))
    return [warning.message for warning in advice(ctx) if warning.reason == "MaskingUnusable"]


@pytest.mark.parametrize(
    ("tables", "text"),
    [
        ({"customers": "empty"}, "tables.customers: has no schema"),
        ({"public.a": "keep"}, 'tables["public.a"]: has no rules for columns'),
        *(
            ({"public.a": {"b": rule}}, 'tables["public.a"].b: has an unknown rule')
            for rule in ("mask", "value", None, 1, ["keep"], {"value": None}, {"sql": 1}, {"sql": "1", "value": 1})
        ),
    ],
)
def test_an_entry_that_is_no_rule_is_named(tables, text):
    (message,) = warnings(tables)
    assert text in message


def test_valid_rules_need_postgresql_15():
    tables = {"public.a": {"b": "hash", "c": {"value": {"d": [1]}}, "e": {"sql": "1"}}, "public.f": "empty"}
    assert warnings(tables) == []
    assert "needs PostgreSQL 15" in warnings(tables, "14")[0]
