"""``make test-update``: the previous release's production example is updated under writes, by ``docs/updating.md``.

The release runs with its own chart, images and command line. It needs a new Kubernetes, because CRDs never return to an
earlier version. Before the update, the cluster gets a tenant, and previous data from a restore in place. A second
cluster has the README's plain manifest.
"""

from __future__ import annotations

import base64
import os
import re
import sys
import time
from collections import Counter
from functools import partial
from pathlib import Path

import psycopg
from psycopg.conninfo import make_conninfo

from pgjobs.keys import KEPT_COPIES
from tests.pgherd.api.scripts import program
from tests.support.clients.driver_clients import PROGRAMS, TABLE, Clients, writing
from tests.support.host.releases import VERSION_0_4
from tests.support.kube.api_client import eventually
from tests.support.platform.clusters import Cluster, plain
from tests.support.platform.kubernetes_platform import image
from tests.support.platform.production_site import (
    BUCKET,
    NAME,
    ROOT,
    STATE,
    Relay,
    kubernetes,
    process_of,
    run,
    say,
    show,
    site,
)
from tests.support.stores.object_stores import Servers

PREVIOUS, PREVIOUS_VERSION = VERSION_0_4, "0.4.0"
PREVIOUS_REGISTRY = "previous.example"
"""Until the next release, this checkout has the same version, so its images would have the same names."""
OWNER = {"user": "shop_owner_user", "database": "shop"}
RENEWING = "pooled, a new connection every 50 rows"
LASTING = "pooled, lasting connections"
CLIENTS = {RENEWING: ("-pooler", 50), LASTING: ("-pooler", 0), "direct": ("", 0)}
"""Suffix of the Service, and rows per connection. A lasting connection ends with its pod."""
SESSIONS = 4
WRITER = ["env", "WRITER_PAUSE=0.2", sys.executable, str(PROGRAMS / "writer.py")]
ROLLOUT_SECONDS = 900
TENANT = """
apiVersion: pgherd.io/v1alpha1
kind: PostgresDatabase
metadata: {name: main, namespace: wiki}
spec:
  cluster: {namespace: default, name: acid-shop}
"""


def previous_checkout() -> Path:
    """Return the files of the previous release with its images. Later runs reuse them."""
    checkout = STATE / f"release-{PREVIOUS}"
    if not (checkout / "build/images/pooler.tar").exists():
        say(f"building the images of {PREVIOUS} in {checkout}")
        checkout.mkdir(parents=True, exist_ok=True)
        # With the modes of a checkout, both versions share the cached layers.
        run("git", "-c", "tar.umask=022", "archive", "--output", checkout / "source.tar", PREVIOUS)
        run("tar", "-xf", checkout / "source.tar", "-C", checkout)
        values = checkout / "charts/pgherd/values.yaml"
        values.write_text(re.sub(r"(?m)^  registry: .*", f"  registry: {PREVIOUS_REGISTRY}", values.read_text()))
        majors = f"MAJORS={os.environ.get('MAJORS', '18')}"
        run("env", majors, f"PGHERD_KUBERNETES_HOME={STATE / 'update'}", checkout / "images/build.sh")
    return checkout


def programs(cluster: Cluster) -> dict[str, tuple[list[str], int]]:
    login = {"user": OWNER["user"], "dbname": OWNER["database"], "password": cluster.password(OWNER["user"])}
    found = {}
    for name, (suffix, rows_per_connection) in CLIENTS.items():
        cluster.wait_routed(suffix)
        address = make_conninfo(host=cluster.service_address(suffix), sslmode="require", **login)
        found[name] = ([*WRITER, address, str(SESSIONS), str(rows_per_connection)], SESSIONS)
    return found


def rows(cluster: Cluster) -> set[str]:
    """The table's schema depends on the version that wrote the manifest."""
    ask = partial(cluster.ask, database=OWNER["database"])
    table = ask("SELECT oid::regclass::text FROM pg_class WHERE relname = 'driven'")
    return set(ask(f"SELECT array_agg(id::text) FROM {table}"))


def settings(cluster: Cluster) -> set[str]:
    """Return the primary's parameters, except those that name a member."""
    named = "'synchronous_standby_names', 'synchronized_standby_slots', 'primary_conninfo', 'primary_slot_name'"
    return set(cluster.ask(f"SELECT array_agg(name || '=' || setting) FROM pg_settings WHERE name NOT IN ({named})"))


def run_block(text: str) -> None:
    """Run the block of the page that contains this text."""
    blocks = re.findall(r"```sh\n(.*?) *```", (ROOT / "docs/updating.md").read_text(), re.DOTALL)
    (script,) = (block for block in blocks if text in block)
    folders = [str(Path(program(name)).parent) for name in ("helm", "kubectl")]
    path = os.pathsep.join([*folders, os.environ["PATH"]])
    say(script + run("env", f"PATH={path}", "sh", "-ec", script))


def previous_image(name: str) -> str:
    return f"{PREVIOUS_REGISTRY}/pgherd/{name}:{PREVIOUS_VERSION}"


def wait_for_images(cluster: Cluster, *wanted: str) -> None:
    def images() -> set[str]:
        pods = (pod for pod in cluster.children("pods").values() if pod["status"]["phase"] != "Succeeded")
        return {pod["spec"]["containers"][0]["image"] for pod in pods}

    began = time.monotonic()
    eventually(lambda: images() == set(wanted), f"the pods have {wanted}", ROLLOUT_SECONDS)
    cluster.wait_settled(members=cluster.resource["spec"]["numberOfInstances"])
    say(f"the rollout of {sorted(wanted)} in {cluster.name} took {time.monotonic() - began:.0f} s")


def check_clients(cluster: Cluster, clients: Clients) -> None:
    """Print the totals so far, and fail for a lost row."""
    clients.wait_for_rows(time.monotonic())
    for name, client in clients.each.items():
        errors = Counter(error.partition(" error ")[2] for error in client.errors)
        say(f"{name}: longest pause {max(client.pauses()):.1f} s, {errors.total()} errors {dict(errors)}")
    acknowledged = clients.acknowledged()
    lost = acknowledged - rows(cluster)
    say(f"{len(lost)} of {len(acknowledged)} acknowledged rows are lost")
    assert not lost


def restored_rows(cluster: Cluster, name: str, *options: str) -> set[str]:
    show("restore", NAME, "--as", name, "--yes", *options)
    copy = Cluster(cluster.api, name)
    found = eventually(lambda: rows(copy), f"{name} answers")
    say(f"{name} has {len(found)} rows")
    copy.destroy()
    return found


def point_in_time(cluster: Cluster) -> tuple[str, set[str]]:
    """Return the present time, and rows that were committed before it."""
    committed = rows(cluster)
    return cluster.ask("SELECT now()").isoformat(), committed


def command_of(checkout: Path) -> tuple[str, ...]:
    return ("env", f"PYTHONPATH={checkout / 'src'}", sys.executable, "-m", "pgherd.cli")


def add_tenant(cluster: Cluster) -> dict[str, str]:
    """Give a tenant a table, and return the login of its Secret."""
    kubectl = program("kubectl")
    run(kubectl, "create", "namespace", "wiki")
    run(kubectl, "apply", "-f", "-", stdin=TENANT)
    run(kubectl, "-n", "wiki", "wait", "postgresdatabase/main", "--for=condition=Ready", "--timeout=5m")
    login = tenant_login(cluster)
    with psycopg.connect(host=cluster.service_address(), autocommit=True, **login) as session:
        session.execute("CREATE TABLE pages AS SELECT 'home' AS title")
    return login


def tenant_login(cluster: Cluster) -> dict[str, str]:
    data = cluster.api.get("/api/v1/namespaces/wiki/secrets/main-postgres")["data"]
    keys = {"user": "username", "password": "password", "dbname": "dbname"}
    return {option: base64.b64decode(data[key]).decode() for option, key in keys.items()}


def check_tenant(cluster: Cluster, login: dict[str, str]) -> None:
    """The first login must still read and write, also through the pooler."""
    run(program("kubectl"), "-n", "wiki", "wait", "postgresdatabase/main", "--for=condition=Ready", "--timeout=5m")
    is_unchanged = tenant_login(cluster) == login
    assert is_unchanged
    for suffix in ("", "-pooler"):
        cluster.wait_routed(suffix)
        with psycopg.connect(host=cluster.service_address(suffix), autocommit=True, **login) as session:
            assert session.execute("UPDATE pages SET title = title RETURNING title").fetchall() == [("home",)]
    say("the tenant's login works")


def leave_previous_data(cluster: Cluster, checkout: Path) -> None:
    """Restore in place with the previous release, so that only the previous data has the table ``undone``."""
    before = cluster.ask("SELECT now()").isoformat()
    with cluster.connect() as session:
        session.execute("CREATE TABLE undone AS SELECT 42 AS answer")
    last = cluster.ask("SELECT pg_walfile_name(pg_switch_wal())")
    eventually(lambda: cluster.ask(f"SELECT last_archived_wal >= '{last}' FROM pg_stat_archiver"), "it is archived")
    say(run(*command_of(checkout), "restore", NAME, "--at", before, "--in-place", "--yes"))
    cluster.wait_settled(members=3)
    assert cluster.ask("SELECT to_regclass('undone')") is None


def return_to_previous_data(cluster: Cluster, checkout: Path) -> None:
    say(run(*command_of(checkout), "restore", NAME, "--back", "--yes"))
    assert eventually(lambda: cluster.ask("SELECT answer FROM undone"), "the previous data serves") == 42
    say("the previous data has survived the update and the rollback")


def add_plain(cluster: Cluster) -> tuple[Cluster, dict[str, tuple[list[str], int]]]:
    """Create the plain cluster, and return it with the program of its client."""
    made = Cluster(cluster.api, "acid-plain")
    cluster.api.call("POST", made.resources, plain(made.name))
    made.wait_settled(members=2)
    assert not made.synchronous()
    with made.connect(user="shop", database="shop") as session:
        session.execute(TABLE)
    login = {"user": "shop", "dbname": "shop", "password": made.password("shop")}
    address = make_conninfo(host=made.service_address(), sslmode="require", **login)
    return made, {"plain, direct": ([*WRITER, address, str(SESSIONS), "0"], SESSIONS)}


def check_pooler(cluster: Cluster) -> None:
    """The pooler keeps its mode, but no client sees the settings of another."""
    origin = run(sys.executable, "-m", "pgherd.cli", "explain", "connectionPooler.mode", "--cluster", NAME)
    assert "transaction (kept from pgherd 0.4.0" in origin
    login = {"user": OWNER["user"], "dbname": OWNER["database"], "password": cluster.password(OWNER["user"])}
    for _ in range(20):
        with psycopg.connect(host=cluster.service_address("-pooler"), autocommit=True, **login) as session:
            assert not session.execute("SELECT current_setting('app.tenant', true)").fetchall()[0][0]
            session.execute("SET app.tenant = 'alice'")
    say("the pooler keeps transaction mode, and leaks no setting")


def update(cluster: Cluster, clients: Clients, checkout: Path) -> None:
    previous_cli = command_of(checkout)
    say(run(*previous_cli, "get", "-A"))
    say(run(*previous_cli, "backup", NAME, "--yes"))
    backup = max(re.findall(r"base_\w+", run(*previous_cli, "backups", NAME, "-o", "json")))
    earlier_settings = settings(cluster)
    before, rows_before = point_in_time(cluster)

    run_block("pooler=$(")
    rows_during = rows(cluster)
    wait_for_images(cluster, image("postgres"), previous_image("pooler"))
    eventually(lambda: cluster.condition("ConfigurationValid")["reason"] != "EarlierImage", "all jobs are allowed")
    after, rows_after = point_in_time(cluster)
    check_clients(cluster, clients)
    assert not clients.each[LASTING].errors
    say(f"changed parameters: {sorted(earlier_settings ^ settings(cluster))}")
    claims = cluster.children("persistentvolumeclaims").values()
    assert any(KEPT_COPIES in claim["metadata"].get("annotations", {}) for claim in claims)
    show("status", NAME)
    show("backups", NAME)

    assert rows_before <= restored_rows(cluster, "acid-before", "--at", before) < rows_during
    assert rows_after <= restored_rows(cluster, "acid-after", "--at", after, "--backup", backup)


def main() -> None:
    checkout = previous_checkout()
    with Servers(s3_bucket=BUCKET) as servers:
        relay = Relay(servers.variables("s3", "")["AWS_ENDPOINT"])
        with site(STATE / "update", relay, checkout, tenants={"namespaces": ["wiki"]}) as cluster:
            previous = (previous_image("postgres"), previous_image("pooler"))
            wait_for_images(cluster, *previous)
            eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "it has a backup")
            tenant = add_tenant(cluster)
            leave_previous_data(cluster, checkout)
            with cluster.connect(**OWNER) as session:
                session.execute(TABLE)
            second, its_programs = add_plain(cluster)
            neighbour = process_of("control-plane")
            with writing(programs(cluster), neighbour) as clients, writing(its_programs, neighbour) as its_clients:
                update(cluster, clients, checkout)
                wait_for_images(second, image("postgres"))
                eventually(second.synchronous, "the plain cluster is synchronous")
                check_clients(second, its_clients)
                run_block("connection_pooler_image=\n")
                wait_for_images(cluster, image("postgres"), image("pooler"))
                check_clients(cluster, clients)
                check_pooler(cluster)
                check_tenant(cluster, tenant)
                run_block("helm rollback")
                wait_for_images(cluster, *previous)
                check_clients(cluster, clients)
                wait_for_images(second, previous_image("postgres"))
                check_clients(second, its_clients)
            assert not clients.each[RENEWING].errors
            check_tenant(cluster, tenant)
            return_to_previous_data(cluster, checkout)
    say("passed; deleting the Kubernetes")
    kubernetes("wipe")


if __name__ == "__main__":
    main()
