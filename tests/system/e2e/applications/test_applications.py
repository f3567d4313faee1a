"""Unchanged applications run on what ``pgherd create`` makes, with what ``pgherd connect`` prints."""

from __future__ import annotations

import json
import pty
import subprocess
import sys
from contextlib import ExitStack

import psycopg
import pytest
import yaml

from tests.docs.blocks import blocks
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import broken_invariants, eventually, platform
from tests.system.e2e.applications.catalog import APPLICATIONS, Gitea
from tests.system.e2e.commands import command, done, pgherd

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-life"), pytest.mark.needs("processes")]

BUSY_MACHINE = ("patroni.ttl=30", "patroni.loop_wait=2", "patroni.retry_timeout=10", "synchronousTimeoutSeconds=20")
"""The timeouts of ``examples/first.yaml``."""


def documented(text):
    """Return the spec of the page's block with this text, as arguments of ``pgherd create``."""
    (block,) = (one for one in blocks() if one.page == "applications.md" and text in one.text)
    return [f"{field}={json.dumps(value)}" for field, value in yaml.safe_load(block.text)["spec"].items()]


def uri(place, cluster, *options):
    return done(place, "connect", cluster.name, "--print=uri", "--with-password", *options).strip()


def on_a_terminal(place, *words):
    program = [sys.executable, "-m", "pgherd.cli", "--kubeconfig", place.kubeconfig, "-n", place.api.namespace]
    ours, theirs = pty.openpty()
    with open(ours, "rb", buffering=0) as screen, open(theirs, "wb") as terminal:
        subprocess.run([*program, *words], stdout=terminal, stderr=terminal, check=True, timeout=400)
        return screen.read(4096).decode()


def logs_in(address, **options):
    with eventually(lambda: psycopg.connect(address, **options), "the login works") as session:
        return session.info.user


@pytest.fixture
def stack():
    with ExitStack() as callbacks:
        yield callbacks


@pytest.mark.long
def test_gitea_starts_with_its_own_password(shared, new_cluster, stack, tmp_path):
    cluster, password = new_cluster(), "my/own@word"
    secret = {"metadata": {"name": f"{cluster.name}-login"}, "stringData": {"password": password}}
    shared.api.call("POST", f"{cluster.core}/secrets", secret)
    fields = ("enableConnectionPooler=false", "enableServerCertificate=true")  # the tests' operator issues none
    options = ("--database=my-forge", "--extensions=earthdistance", f"--password-secret={cluster.name}-login")
    command(shared, "create", cluster.name, "--members=1", "--size=1Gi", *fields, *options)
    cluster.wait_settled(members=1)
    assert cluster.password("my-forge_owner_user") == password

    gitea = Gitea(tmp_path)
    stack.callback(gitea.stop)
    gitea.start(uri(shared, cluster))
    gitea.check("its installation")
    assert cluster.ask("SELECT earth() > 0 FROM public.version", database="my-forge", user="my-forge_reader_user")

    answer = on_a_terminal(shared, "connect", cluster.name)
    assert len(answer.splitlines()) == 10
    assert f"my-forge_owner_user@{cluster.service_address()}" in answer
    assert "user: my-forge_owner_user" in " ".join(done(shared, "connect", cluster.name).split()), "also in a pipe"


@pytest.mark.long
def test_late_passwords_and_a_client_without_tls(shared, new_cluster):
    cluster = new_cluster()
    name = f"{cluster.name}-logins"
    sources = {role: {"passwordFrom": {"name": name, "key": role}} for role in ("postgres", "photos")}
    fields = ("users.photos=[]", "databases.photo-library=photos", f"userOptions={json.dumps(sources)}")
    command(shared, "create", cluster.name, "--members=1", "--size=1Gi", *fields, *documented("ALLOW_NOSSL"))
    eventually(lambda: cluster.ask("SELECT true"), "the superuser has a generated password")
    eventually(lambda: f"key photos of Secret {name} is missing" in str(cluster.resource["status"]), "it is reported")

    secret = {"metadata": {"name": name}, "stringData": {"postgres": "root", "photos": "first"}}
    shared.api.call("POST", f"{cluster.core}/secrets", secret)
    direct, pooled = (f"host={cluster.service_address(suffix)} dbname=photo-library" for suffix in ("", "-pooler"))
    assert logs_in(direct, user="postgres", password="root")
    assert logs_in(direct, user="photos", password="first", sslmode="disable")
    cluster.wait_settled(members=1)

    written = shared.api.merge(f"{cluster.core}/secrets/{name}", {"stringData": {"photos": "second"}})
    assert logs_in(pooled, user="photos", password="second", sslmode="disable")
    assert "dump complete" in done(shared, "dump", cluster.name, "-d", "photo-library")
    assert f"comes from Secret {name}" in pgherd(shared, "rotate", cluster.name, "photos", "--yes").stderr
    assert shared.api.get(f"{cluster.core}/secrets/{name}") == written


@pytest.mark.long
@pytest.mark.disruptive
@pytest.mark.timeout(1800)
def test_applications_keep_their_data(stack, tmp_path):
    place = stack.enter_context(platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}))
    place.operator.start()
    cluster, copy = Cluster(place.api, "acid-apps"), Cluster(place.api, "acid-apps-then")
    applications = [kind(tmp_path) for kind in APPLICATIONS]

    def start(target, *options):
        for one in applications:
            stack.callback(one.stop)
            one.start(uri(place, target, f"--dbname={one.name}", f"--driver={one.driver}", *options))

    def check(event):
        for one in applications:
            one.check(event)

    fields = ("postgresql.version=17", "enableConnectionPooler=false", *BUSY_MACHINE, *documented("preparedDatabases"))
    command(place, "create", cluster.name, "--members=2", "--database=with-hyphen", *fields)
    cluster.wait_settled(members=2)
    start(cluster)
    check("its installation")

    command(place, "switchover", cluster.name)
    check("a switchover")

    cluster.wait_healthy()
    with place.staying_dead(killed := cluster.primary()):
        place.kill_pod(killed)
        check("the primary's death")

    cluster.wait_healthy()
    command(place, "upgrade", cluster.name, "--to=18")
    check("a major upgrade")

    for one in applications:
        one.stop()
    command(place, "backup", cluster.name)
    command(place, "restore", cluster.name, "--at=latest")
    copy.change(enableConnectionPooler=True)
    copy.wait_settled(members=1)
    assert copy.ask("SHOW server_version", database="with-hyphen").startswith("18")
    start(copy, "--pooler")
    check("a restore, through the pooler")
    assert not broken_invariants()
