"""Proxy variables mean what they mean for Go programs. No test opens a connection."""

from __future__ import annotations

import pytest

from pgarchive.system.network import proxy_for

PROXY = "http://proxy.example:3128"


@pytest.mark.parametrize(
    ("server", "exceptions", "proxy"),
    [
        ("172.30.0.1:443", ".svc, 172.30.0.0/16", None),
        ("172.31.0.1:443", ".svc,172.30.0.0/16", PROXY),
        ("[fd02::1]", "10.0.0.0/8,fd02::/112", None),
        ("[fd02::1]", "fd02:0::1", None),
        ("api.shop.example", "*.shop.example", None),
        ("api.myshop.example", "*.shop.example,shop.example", PROXY),
        ("api.example", "api.example:443", None),
        ("api.example:6443", "api.example:443", PROXY),
        ("api.example", "other.example,*", None),
        ("api.example", "10.0.0.0/99,,", PROXY),
        ("127.0.0.2", "", None),
        ("localhost", "", None),
    ],
)
def test_exceptions(server: str, exceptions: str, proxy: str | None, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in {"HTTPS_PROXY": PROXY, "NO_PROXY": exceptions}.items():
        monkeypatch.delenv(name.lower(), raising=False)
        monkeypatch.setenv(name, value)
    assert proxy_for(f"https://{server}") == proxy
