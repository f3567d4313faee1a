"""The table of kubeconfigs. ``<server>``, ``<socks>`` and the like stand for addresses, and ``<ca.crt>`` for base64."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

V1 = "client.authentication.k8s.io/v1"
CERTIFICATE = {"client-certificate": "ada.crt", "client-key": "ada.key"}
NO_AUTHORITY = {"certificate-authority": None}
LOGIN = "me:hidden%20word"
OIDC_TOKEN = "e30.eyJleHAiOjk5OTk5OTk5OTl9.c2ln"
"""It expires in the year 2286."""
OIDC = {"id-token": OIDC_TOKEN, "client-id": "a", "idp-issuer-url": "https://<server>"}

PLUGIN = """#!/bin/sh -f
# Prints the file that its next argument names, or its last one. It records each request.
cd "${0%/*}/.."
echo $KUBERNETES_EXEC_INFO "$GREETING" >> requests
for _ in $(tail -n +2 requests | cut -c1); do [ $# -gt 1 ] && shift; done
cat "$1.json"
"""


def plugin(*outputs: str, **more: Any) -> dict[str, Any]:
    return {"exec": {"apiVersion": V1, "command": "./bin/login", "args": outputs, "interactiveMode": "Never", **more}}


def document(cluster: dict[str, Any], user: dict[str, Any], name: str = "a") -> dict[str, Any]:
    server = {"server": "https://<server>", "certificate-authority": "ca.crt"}
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": name, "cluster": server | cluster}],
        "users": [{"name": name, "user": user}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": name}}],
        "current-context": name,
    }


@dataclass(frozen=True)
class Case:
    """``expected`` is what the witness sees, or a pattern of pgherd's error.

    ``before`` is an earlier file of ``KUBECONFIG``, in another folder.
    """

    expected: dict[str, str] | str
    user: dict[str, Any] = field(default_factory=lambda: {"token": "static"})
    cluster: dict[str, Any] = field(default_factory=dict)
    before: dict[str, Any] | None = None
    variables: dict[str, str] = field(default_factory=dict)


def bearer(token: str = "static", **more: str) -> dict[str, str]:
    return {"authorization": f"Bearer {token}", **more}


def behind(proxy: str) -> dict[str, str]:
    """Return a cluster whose name only the proxy resolves."""
    return {"server": "https://kubernetes.default", "proxy-url": proxy}


SOCKS, CONNECT = "socks5 to kubernetes.default", "CONNECT to kubernetes.default"

ACCEPTED = {
    "a token": Case(bearer()),
    "a token file": Case(bearer("from-file"), {"tokenFile": "token"}),
    "a token and its file": Case(bearer("from-file"), {"token": "static", "tokenFile": "token"}),
    "a token and a missing file": Case(bearer(), {"token": "static", "tokenFile": "absent"}),
    "a password": Case({"authorization": "Basic YTpi"}, {"username": "a", "password": "b"}),
    "certificate files": Case({"certificate": "ada"}, CERTIFICATE),
    "certificate data": Case(
        {"certificate": "ada"},
        {"client-certificate-data": "<ada.crt>", "client-key-data": "<ada.key>"},
        {**NO_AUTHORITY, "certificate-authority-data": "<ca.crt>"},
    ),
    "a certificate and a token": Case(bearer(certificate="ada"), {**CERTIFICATE, "token": "static"}),
    "OIDC": Case(bearer(OIDC_TOKEN), {"auth-provider": {"name": "oidc", "config": OIDC}}),
    "OIDC and a token": Case(bearer(), {"auth-provider": {"name": "oidc", "config": OIDC}, "token": "static"}),
    "a plugin next to the kubeconfig": Case(bearer("from-plugin"), plugin("token")),
    "a plugin in PATH": Case(bearer("from-plugin"), plugin("token", command="login")),
    "a plugin with empty lists": Case(bearer("from-plugin"), plugin("token", env=None)),
    "a plugin's certificate": Case({"certificate": "ada"}, plugin("certificate")),
    "a plugin's certificate and token": Case(bearer("from-plugin", certificate="ada"), plugin("both")),
    "a plugin and a token": Case(bearer(), {**plugin("token"), "token": "static"}),
    "a plugin and a certificate": Case({"certificate": "ada"}, {**plugin("token"), **CERTIFICATE}),
    "a plugin that asks for the cluster": Case(
        bearer("from-plugin"),
        plugin("token", provideClusterInfo=True, env=[{"name": "GREETING", "value": "hello"}]),
        {
            "tls-server-name": "kubernetes.default",
            "disable-compression": True,
            "extensions": [{"name": "client.authentication.k8s.io/exec", "extension": {"audience": "a"}}],
        },
    ),
    "a plugin and another user": Case(
        bearer("from-plugin", **{"impersonate-user": "viewer"}), {**plugin("token"), "as": "viewer"}
    ),
    "unknown keys": Case(bearer(), {"token": "static", "As": "viewer"}, {"colour": "red"}),
    "a path in the server": Case(bearer(prefix="/k8s/c-1"), cluster={"server": "https://<server>/k8s/c-1/"}),
    "a server name": Case(bearer(), cluster={"server": "https://<other>", "tls-server-name": "kubernetes.default"}),
    "no verification": Case(bearer(), cluster={**NO_AUTHORITY, "insecure-skip-tls-verify": True}),
    "SOCKS5": Case(bearer(proxy=SOCKS), cluster=behind("socks5://<socks>")),
    "SOCKS5 with a login": Case(bearer(proxy=f"{SOCKS} with a login"), cluster=behind(f"socks5://{LOGIN}@<socks>")),
    "SOCKS5 to an address": Case(
        bearer("from-plugin", proxy="socks5 to 127.0.0.2"),
        plugin("token"),
        {"server": "https://<other>", "tls-server-name": "kubernetes.default", "proxy-url": "socks5://<socks>"},
    ),
    "an HTTP proxy": Case(bearer(proxy=CONNECT), cluster=behind("http://<http>")),
    "an HTTP proxy's login": Case(bearer(proxy=f"{CONNECT} with a login"), cluster=behind(f"http://{LOGIN}@<http>")),
    "an HTTPS proxy": Case(bearer(proxy=CONNECT), cluster=behind("https://<https>")),
    "HTTPS_PROXY without a scheme": Case(
        bearer(proxy=CONNECT), cluster=behind(""), variables={"HTTPS_PROXY": "<http>"}
    ),
    "HTTPS_PROXY with SOCKS5": Case(
        bearer(proxy=SOCKS), cluster=behind(""), variables={"HTTPS_PROXY": "socks5://<socks>"}
    ),
    "HTTPS_PROXY and a loopback address": Case(bearer(), variables={"HTTPS_PROXY": "http://<http>"}),
    "proxy-url before the variables": Case(
        bearer(proxy=SOCKS), cluster=behind("socks5://<socks>"), variables={"HTTPS_PROXY": "<http>", "NO_PROXY": "*"}
    ),
    "the first file's context": Case(
        bearer("first"), before=document({"certificate-authority": "../ca.crt"}, {"token": "first"}, "b")
    ),
    "the first file's user": Case(
        bearer("from-file"), before={"users": [{"name": "a", "user": {"tokenFile": "../token"}}]}
    ),
    "the first file's plugin": Case(
        bearer("from-plugin"), before={"users": [{"name": "a", "user": plugin("token", command="../bin/login")}]}
    ),
    "a first file without a context": Case(bearer(), before={"current-context": ""}),
    "an empty first file": Case(bearer(), before={}),
}
"""kubectl and both clients reach the witness in the same way."""

REFUSED = {
    "an unknown context": Case("contexts: has no 'b'", before={"current-context": "b"}),
    "an unknown cluster": Case(
        r"context\.cluster: there is no cluster 'b'", before={"contexts": [{"name": "a", "context": {"cluster": "b"}}]}
    ),
    "a server without a scheme": Case(r"cluster\.server: .*https://HOST:PORT", cluster={"server": "<server>"}),
    "a missing CA": Case(r"cluster\.certificate-authority: cannot read", cluster={"certificate-authority": "absent"}),
    "a CA without a certificate": Case(r"cluster\.certificate-authority: ", cluster={"certificate-authority": "token"}),
    "another CA": Case("CERTIFICATE_VERIFY_FAILED", cluster={"certificate-authority": "foreign/ca.crt"}),
    "another name": Case("CERTIFICATE_VERIFY_FAILED", cluster={"server": "https://<other>"}),
    "another CA behind SOCKS5": Case(
        "CERTIFICATE_VERIFY_FAILED", cluster={**behind("socks5://<socks>"), "certificate-authority": "foreign/ca.crt"}
    ),
    "false in quotes": Case(r"cluster\.insecure-skip-tls-verify: ", cluster={"insecure-skip-tls-verify": "false"}),
    "SOCKS4": Case(r"cluster\.proxy-url: .*socks5://", cluster={"proxy-url": "socks4://<socks>"}),
    "a wrong login for SOCKS5": Case("the proxy .* refuses the login", cluster=behind("socks5://me:hidden@<socks>")),
    "a wrong login for HTTP": Case("the proxy .* answers 407", cluster=behind("http://me:hidden@<http>")),
    "a missing token file": Case(r"user\.tokenFile: cannot read", {"tokenFile": "absent"}),
    "a token of two lines": Case(r"user\.token: ", {"token": "hidden\nword"}),
    "a refused token": Case(r"\(401\)", {"token": "expired"}),
    "a certificate without its key": Case(r"user\.client-certificate: ", {"client-certificate": "ada.crt"}),
    "another certificate's key": Case(r"user\.client-certificate: ", {**CERTIFICATE, "client-key": "tls.key"}),
    "OIDC without a token": Case(
        r"config\.refresh-token: ", {"auth-provider": {"name": "oidc", "config": OIDC | {"id-token": ""}}}
    ),
    "an unknown provider": Case(r"user\.auth-provider\.name: ", {"auth-provider": {"name": "azure"}}),
    "a missing plugin": Case(
        r"user\.exec\.command: .* To fix: brew install it", plugin(command="./absent", installHint="brew install it")
    ),
    "a plugin that fails": Case(r"user\.exec\.command: .* exited with 1", plugin("absent")),
    "a plugin without credentials": Case(r"status\.token: is missing", plugin("nothing")),
    "a plugin that needs a terminal": Case(r"user\.exec\.interactiveMode: ", plugin("token", interactiveMode="Always")),
    "arguments that are no list": Case(r"user\.exec\.args: is no list", plugin(args="token")),
}
"""kubectl and both clients fail."""

TOLERATED = {
    "a plugin without a mode": Case(bearer("from-plugin"), plugin("token", interactiveMode=None)),
    "Google's provider": Case(bearer(), {"auth-provider": {"name": "gcp", "config": {"access-token": "static"}}}),
    "a CA twice": Case(bearer(), cluster={"certificate-authority-data": "<ca.crt>"}),
    "a CA without verification": Case(bearer(), cluster={"insecure-skip-tls-verify": True}),
    "a token and a password": Case(bearer(), {"token": "static", "username": "a", "password": "b"}),
}
"""kubectl refuses these, but they have always worked with pgherd."""

UNSUPPORTED = {
    "a login in the server": Case(r"cluster\.server: ", cluster={"server": "https://me:hidden@<server>"}),
}
"""kubectl accepts these. pgherd names the key."""
