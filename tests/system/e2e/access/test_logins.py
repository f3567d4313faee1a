"""Changing credentials: a personal login for an hour, and a password that rotates while it is in use."""

from __future__ import annotations

import base64
import subprocess
import sys
from urllib.parse import urlsplit

import psycopg
import pytest

from tests.support.kube.operation_objects import ask
from tests.support.platform.clusters import Cluster
from tests.support.platform.localkube_platform import LocalkubePlatform
from tests.support.platform.platforms import Platform

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e")]


def test_a_user_logs_in_with_a_personal_role(shared: Platform, two: Cluster) -> None:
    command = [sys.executable, "-m", "pgherd.cli", "--kubeconfig", str(shared.kubeconfig), "-n", shared.api.namespace]
    done = subprocess.run([*command, "login", two.name], capture_output=True, text=True, check=False, timeout=240)
    assert done.returncode == 0, done.stderr
    parts = urlsplit(done.stdout.strip())
    assert parts.password
    assert parts.password not in done.stderr
    with psycopg.connect(done.stdout.strip()) as session:
        row = session.execute("SELECT current_user, pg_has_role('zalandos', 'MEMBER')").fetchone()
    assert row is not None
    assert row[0].startswith("login:")
    assert row[1] is False


def test_an_application_that_reads_its_secret_late(shared: Platform, two: Cluster) -> None:
    """The rotation is requested right after its settings change, before the operator has seen them."""
    if isinstance(shared, LocalkubePlatform):
        shared.fault("delay-events", verb="watch", resource="postgresqls.acid.zalan.do", seconds=3)
    two.change(usersWithSecretRotation=["foo_user"])
    late = two.password("foo_user")
    assert ask(two, "Rotate", "rotate", role="foo_user")["phase"] == "Succeeded"
    name = f"foo-user.{two.name}.credentials.postgresql.acid.zalan.do"
    held = two.api.get(f"{two.core}/secrets/{name}")["data"]
    fresh = {key: base64.b64decode(value).decode() for key, value in held.items()}
    assert fresh["username"].startswith("foo_user2")
    with psycopg.connect(fresh["uri"], hostaddr=two.service_address()) as session:
        assert (session.info.user, session.info.dbname) == (fresh["username"], "foo")
    for user, password in (("foo_user", late), (fresh["username"], fresh["password"])):
        with psycopg.connect(host=two.service_address(), dbname="postgres", user=user, password=password) as session:
            assert session.execute("SELECT pg_has_role('foo_user', 'MEMBER')").fetchone() == (True,)
