"""Fixtures for ``test_console.py``: an issuer, an API server, the console and signed-in users."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx2
import pytest
import yaml

from tests.support.servers.issuer import IssuerServer, issuer
from tests.system.chart.conftest import Helm
from tests.system.chart.servers import Audited, audited
from tests.system.chart.shared_console import (
    SECRET,
    Place,
    SharedConsole,
    install,
    make_teams,
    running,
)

MARKUP = "<script>alert(1)</script>"
PEOPLE = {
    "ann": {"email": "ann@example.org", "groups": ["payments"]},
    "eve": {"email": "eve@example.org", "groups": ["shop", "system:masters"]},
    "mark": {"email": f"{MARKUP}@example.org", "groups": ["payments"]},
    "vera": {"email": "vera@example.org", "groups": ["payments"]},
    "guest": {"email": "guest@example.org", "groups": ["visitors"]},
}


@pytest.fixture(scope="module")
def places() -> tuple[Place, Place]:
    """Return the addresses of the console and of a second one behind TLS."""
    return Place.free(), Place.behind_tls()


@pytest.fixture(scope="module")
def place(places: tuple[Place, Place]) -> Place:
    return places[0]


@pytest.fixture(scope="module")
def people(places: tuple[Place, Place], tmp_path_factory: pytest.TempPathFactory) -> Iterator[IssuerServer]:
    about = {"client_secret": SECRET, "redirect_uris": [f"{place.address}/signed-in" for place in places]}
    about |= {"grant_types": ["authorization_code", "refresh_token"]}
    clients = [{"client_id": name, **about} for name in ("console", "hasty")]
    with issuer(tmp_path_factory.mktemp("issuer"), clients, PEOPLE) as server:
        yield server


@pytest.fixture(
    scope="module",
    params=[pytest.param(True, id="trusting", marks=pytest.mark.long), pytest.param(False, id="ignorant")],
)
def trusts(request: pytest.FixtureRequest) -> bool:
    """True if the API server trusts the issuer."""
    return bool(request.param)


@pytest.fixture(scope="module")
def at(trusts: bool, people: IssuerServer, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Audited]:
    folder = tmp_path_factory.mktemp("kubernetes")
    flags = [f"--authentication-config={trust(folder, people)}"] if trusts else []
    with audited(folder, *flags) as server:
        yield server


def trust(folder: Path, people: IssuerServer) -> Path:
    """The issuer must not be able to assign Kubernetes' own groups."""
    about = {
        "url": people.url,
        "audiences": ["console", "hasty"],
        "audienceMatchPolicy": "MatchAny",
        "certificateAuthority": people.authority.read_text(),
    }
    groups = {"expression": "dyn(claims.groups).filter(group, !group.startsWith('system:'))"}
    mappings = {"username": {"claim": "email", "prefix": ""}, "groups": groups}
    config = {"apiVersion": "apiserver.config.k8s.io/v1beta1", "kind": "AuthenticationConfiguration"}
    file = folder / "authentication.yaml"
    file.write_text(yaml.safe_dump({**config, "jwt": [{"issuer": about, "claimMappings": mappings}]}))
    return file


@pytest.fixture(scope="module")
def container(
    trusts: bool, at: Audited, place: Place, people: IssuerServer, helm_path: Path, tmp_path_factory: Any
) -> dict[str, Any]:
    """The console of the server that does not know the issuer has permissions in only two namespaces."""
    helm = Helm(helm_path, tmp_path_factory.mktemp("helm"), at.server.kubeconfig)
    values: dict[str, Any] = {"console.impersonate.groups": ["payments", "shop"]}
    if not trusts:
        values["configuration.kubernetes.watched_namespace"] = "payments,shop"
        for name in ("payments", "shop"):
            at.server.call("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
    made = install(helm, place, people, values)
    make_teams(at, "payments", "shop")
    return made


@pytest.fixture(scope="module")
def console(
    container: dict[str, Any], at: Audited, place: Place, people: IssuerServer, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[SharedConsole]:
    with running(container, place, people, at, tmp_path_factory.mktemp("console")) as one:
        yield one


@pytest.fixture(scope="module")
def ann(console: SharedConsole) -> httpx2.Client:
    return console.signed_in("ann")


@pytest.fixture(scope="module")
def eve(console: SharedConsole) -> httpx2.Client:
    return console.signed_in("eve")
