"""The PAM helper, started as ``pam_exec`` does. ``tests/system/images`` covers it with PAM and PostgreSQL."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from pgherd_instance.token_login import pam_service
from tests.support.servers.token_provider import Provider, token_provider

pytestmark = pytest.mark.xdist_group("instance-token-login")

TOKEN = "mira's & of=today"


@pytest.fixture(scope="module")
def provider(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Provider]:
    with token_provider(tmp_path_factory.mktemp("provider")) as provider:
        yield provider


def login(user: str, token: str, configuration: str, authorities: Path | None) -> tuple[bool, str]:
    """Return the success of the login, and the text for PostgreSQL's log (here the shell's standard error)."""
    program = [sys.executable, "-m", "pgherd_instance.token_login", *configuration.split()]
    variables = {"PAM_USER": user, "PATH": os.environ["PATH"]}
    if authorities is not None:
        variables["SSL_CERT_FILE"] = str(authorities)
    asked = subprocess.run(
        ["sh", "-c", '"$@"; exit $?', "sh", *program],
        input=token.encode() + b"\0",
        stderr=subprocess.PIPE,
        env=variables,
        check=False,
    )
    return asked.returncode == 0, asked.stderr.decode()


def test_the_token_of_an_employee_is_accepted(provider: Provider) -> None:
    assert login("mira", TOKEN, provider.configuration, provider.authorities) == (True, "")


@pytest.mark.parametrize(
    ("user", "token", "reason"),
    [
        ("postgres", TOKEN, "the token belongs to another user"),
        ("mira", "a program's", "the token's realm is not /employees"),
        ("mira", "guessed", "the provider does not accept the token (status 400)"),
        ("mira", "", "no name or no token was given"),
        ("", TOKEN, "no name or no token was given"),
    ],
)
def test_other_logins_are_rejected(provider: Provider, user: str, token: str, reason: str) -> None:
    admitted, log = login(user, token, provider.configuration, provider.authorities)
    assert not admitted
    assert log == f"login of role {user!r} by token refused: {reason}\n"


def test_a_token_is_sent_only_to_the_provider(provider: Provider) -> None:
    """It is never sent to an unverified server or a redirect target, and never logged."""
    admitted, log = login("mira", TOKEN, provider.configuration, None)
    assert not admitted
    assert "certificate" in log
    moved = provider.configuration.replace("/tokeninfo", "/moved")
    admitted, other = login("mira", TOKEN, moved, provider.authorities)
    assert not admitted
    assert "status 302" in other
    assert "today" not in log + other


def test_the_service_names_the_authorities_of_the_pod() -> None:
    line = pam_service("https://x/?t= uid", {"SSL_CERT_FILE": "/tls/ca.crt"}).splitlines()[0]
    assert line.startswith("auth required pam_exec.so expose_authtok quiet /usr/bin/env SSL_CERT_FILE=/tls/ca.crt /")
    assert line.endswith(" -I -m pgherd_instance.token_login https://x/?t= uid")
