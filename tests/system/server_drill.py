"""``python -m tests.system.server_drill MAJOR...``: the production example meets each server of the built image.

Other suites mostly run pinned builds. Here, each given version restores a scheduled backup, dumps, loads and imports a
database on a real Kubernetes, and is then upgraded to the next one. A release runs this with the images that it ships.
"""

from __future__ import annotations

import contextlib
import json
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

from pgjobs.server_versions import SOUND_INCREMENTS, ServerVersion
from tests.support.kube.api_client import eventually
from tests.support.platform.clusters import Cluster
from tests.support.platform.kubernetes_platform import image
from tests.support.platform.production_site import BUCKET, NAME, STATE, Relay, kubernetes, run, say, show, site
from tests.support.stores.object_stores import Servers

PGHERD = (sys.executable, "-m", "pgherd.cli")
LEDGER = "ledger"
"""The name of the database and of its owner."""
SCHEMA = """
CREATE TYPE price AS (amount numeric, currency text);
CREATE TABLE entries (id int PRIMARY KEY, price price);
INSERT INTO entries SELECT id, ROW(id, 'EUR')::price FROM generate_series(1, 20000) AS id
"""
CHANGE = "UPDATE entries SET price.amount = random() WHERE id % 1000 = 0"
DIGEST = "SELECT count(*) || ' rows, ' || md5(string_agg(entries::text, '' ORDER BY id)) FROM entries"
BACKUP_SECONDS, LISTING_INTERVAL = 600, 10


def specification(major: str) -> dict[str, Any]:
    """Return the additions to the example."""
    return {
        "dockerImage": image("postgres"),
        "postgresql": {"version": major, "parameters": {"wal_level": "logical"}},
        "users": {LEDGER: []},
        "databases": {LEDGER: LEDGER},
        "backup": {"schedule": "* * * * *"},
        "maintenanceWindows": [],
    }


def write(cluster: Cluster, statements: str) -> None:
    with cluster.connect(user=LEDGER, database=LEDGER) as session:
        session.execute(statements)


def check_rows(cluster: Cluster, expected: str, database: str = LEDGER) -> None:
    found = cluster.ask(DIGEST, database=database)
    say(f"{database} of {cluster.name} has {found}")
    assert found == expected


@contextlib.contextmanager
def temporary(cluster: Cluster) -> Iterator[Cluster]:
    """Delete the cluster after a success."""
    yield cluster
    cluster.change(deletionProtection=False)
    cluster.destroy()


def backups() -> list[dict[str, Any]]:
    return json.loads(run(*PGHERD, "backups", NAME, "-o", "json"))["backups"]


def scheduled_backup(*, is_increment: bool) -> str:
    """Wait for a backup that began after this call, and return its name. The next one may be running already."""
    skipped = len(backups()) + 1

    def names() -> list[str]:
        time.sleep(LISTING_INTERVAL)
        return [backup["name"] for backup in backups()[skipped:] if bool(backup["parent"]) == is_increment]

    return eventually(names, f"a scheduled backup is {'incremental' if is_increment else 'full'}", BACKUP_SECONDS)[0]


def restore(cluster: Cluster, version: ServerVersion) -> str:
    """Change rows after a full backup, restore a later backup, and return the digest of the rows."""
    show("backup", NAME, "--yes")
    write(cluster, CHANGE)
    expected = cluster.ask(DIGEST, database=LEDGER)
    backup = scheduled_backup(is_increment=version.has(SOUND_INCREMENTS))
    show("backups", NAME)
    with temporary(Cluster(cluster.api, f"acid-restored-{version.major}")) as restored:
        show("restore", NAME, "--as", restored.name, "--at", "latest", "--backup", backup, "--yes")
        restored.wait_routed()
        check_rows(restored, expected)
    return expected


def dump_and_import(cluster: Cluster, major: str, expected: str) -> None:
    with temporary(Cluster(cluster.api, f"acid-target-{major}")) as target:
        server = {"dockerImage": image("postgres"), "postgresql": {"version": major}, "numberOfInstances": 1}
        target.create(**server, users={"loaded": []}, databases={"loaded": "loaded"})
        target.wait_settled(members=1)
        with tempfile.TemporaryDirectory() as folder:
            show("dump", NAME, "-d", LEDGER, "-f", f"{folder}/ledger.sql", "--yes")
            show("load", target.name, "-d", "loaded", "-f", f"{folder}/ledger.sql", "--yes")
        check_rows(target, expected, "loaded")

        source = f"postgresql://postgres@{cluster.service_address()}/{LEDGER}"
        login = ("env", f"PGPASSWORD={cluster.password('postgres')}")
        report = run(*login, *PGHERD, "import", target.name, "--from", source, "--yes")
        say(report)
        assert "ready to switch" in report
        assert "--accept" not in report
        check_rows(target, expected)
        show("import", target.name, "--cancel", "--yes")


def try_server(cluster: Cluster, major: str) -> str:
    """Return the digest of the rows."""
    version = ServerVersion.parse(cluster.ask("SHOW server_version"))
    say(f"trying PostgreSQL {version}")
    assert version.major == int(major)
    expected = restore(cluster, version)
    dump_and_import(cluster, major, expected)
    return expected


def main(first: str, *later: str) -> None:
    with Servers(s3_bucket=BUCKET) as servers:
        relay = Relay(servers.variables("s3", "")["AWS_ENDPOINT"])
        with site(STATE / "servers", relay, **specification(first)) as cluster:
            cluster.wait_settled(members=3)
            write(cluster, SCHEMA)
            expected = try_server(cluster, first)
            for major in later:
                show("upgrade", NAME, "--to", major, "--yes")
                cluster.wait_settled(members=3)
                check_rows(cluster, expected)
                show("upgrade", NAME, "--confirm", "--yes")
                expected = try_server(cluster, major)
    say("passed; deleting the Kubernetes")
    kubernetes("wipe")


if __name__ == "__main__":
    main(*sys.argv[1:])
