"""Input that ``pgherd import`` rejects before it contacts any server."""

from __future__ import annotations

import pytest
from psycopg.conninfo import conninfo_to_dict

from pgherd.cli.transfer.options import with_password
from pgherd.errors import PgherdError


@pytest.mark.parametrize(
    ("url", "problem"),
    [
        ("postgresql://app:hunter2@127.0.0.1/shop", "contains a password"),
        ("postgresql://app@127.0.0.1/shop?password=hunter2", "contains a password"),
        ("postgresql://app:hunter2/@127.0.0.1/shop", "is incomplete"),
        ("mysql://app:hunter2@127.0.0.1/shop", "is incomplete"),
    ],
)
def test_a_rejected_url_is_not_repeated(url: str, problem: str) -> None:
    with pytest.raises(PgherdError, match=problem) as refusal:
        with_password(url)
    assert "hunter2" not in str(refusal.value)


def test_the_password_comes_from_the_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PGPASSWORD", "a/b@c:d %")
    url = with_password("postgres://me@corp@127.0.0.1:6432/shop?sslmode=require")
    assert conninfo_to_dict(url.reveal()) == {
        "user": "me@corp",
        "password": "a/b@c:d %",
        "host": "127.0.0.1",
        "port": "6432",
        "dbname": "shop",
        "sslmode": "require",
    }
