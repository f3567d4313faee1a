"""Scrubbing removes known secrets and anything that looks like one."""

from __future__ import annotations

import pytest

from pgherd.facts.redaction import Scrubber


@pytest.mark.parametrize(
    ("text", "clean"),
    [
        ("ALTER ROLE a PASSWORD 'it''s'; SELECT 1", "ALTER ROLE a PASSWORD ********; SELECT 1"),
        ("PGPASSWORD=abc psql", "PGPASSWORD=******** psql"),
        ('{"password": "a b"}', '{"password": ********}'),
        ("postgres://me:word@host/db", "postgres://me:********@host/db"),
        ("Authorization: Bearer abcdefgh1234", "Authorization: Bearer ********"),
        ("md5" + "0" * 32, "********"),
        ("AKIA" + "A" * 16, "********"),
        ("-----BEGIN RSA PRIVATE KEY-----\nMII\n-----END RSA PRIVATE KEY-----\nrest", "********\nrest"),
    ],
)
def test_text_that_resembles_a_secret_is_removed(text: str, clean: str) -> None:
    assert Scrubber(()).scrub(text) == clean


@pytest.mark.parametrize("text", ["password authentication failed for user a", "the Secret has no password", "a@b:c"])
def test_sentences_stay(text: str) -> None:
    assert Scrubber(()).scrub(text) == text


@pytest.mark.parametrize("form", ["s3 cr/et", "s3%20cr%2Fet", "czMgY3IvZXQ="])
def test_known_secrets_are_removed_in_every_encoding(form: str) -> None:
    scrubber = Scrubber({"s3 cr/et", "acid-demo", "abc"}, public={"acid-demo"})
    assert scrubber.scrub(f"<{form}> abc acid-demo") == "<********> abc acid-demo"
