"""The database, the application and the bucket that the pages take for granted."""

from __future__ import annotations

import contextlib
import subprocess
from collections.abc import Iterator

from pgherd.cli.local.home import image
from tests.support.servers.postgresql_server import binaries
from tests.support.stores.object_stores import S3_KEYS, Servers, s3_client
from tests.system.manual.reader import Reader

PLAIN = {"users": {"shop": []}, "databases": {"shop": "shop"}}
PREPARED = {"preparedDatabases": {"shop": {"defaultUsers": True}}}
ONE_MEMBER = {f"numberOfInstances: {count}": "numberOfInstances: 1" for count in (2, 3)}
COUNT = "SELECT count(*) FROM orders"
BUCKET = "shop-backups"
IDLE_APPLICATION = f"kubectl create deployment shop --image {image()} -- sh -c 'trap exit TERM; sleep infinity & wait'"


def orders(count: int) -> str:
    return f"""
        CREATE TABLE orders (id serial PRIMARY KEY, customer_id int, total int);
        INSERT INTO orders (customer_id, total) SELECT n / 8, n % 100 FROM generate_series(1, {count}) AS n;
    """


@contextlib.contextmanager
def bucket(reader: Reader) -> Iterator[str]:
    """Run an S3 server, direct the page's bucket and keys at it, and yield its address."""
    with Servers(s3_bucket=BUCKET) as servers:
        endpoint = servers.variables("s3", "")["AWS_ENDPOINT"]
        access = S3_KEYS | {"AWS_ENDPOINT": endpoint}
        settings = [f"{name}={value}" for name, value in access.items()]
        reader.write("bucket-keys.env", "\n".join(settings))
        reader.replacements |= {
            f"destination: s3://{BUCKET}": f"endpoint: {endpoint}\n    destination: s3://{BUCKET}",
            f"--bucket s3://{BUCKET}": f"backup.endpoint={endpoint} --bucket s3://{BUCKET}",
            "AWS_ACCESS_KEY_ID=KEY --from-literal AWS_SECRET_ACCESS_KEY=SECRET": " --from-literal ".join(settings),
        }
        yield endpoint
        reader.finish()
        # A member that stops waits for its archive.
        reader.shell("pgherd down")


def has_backup(endpoint: str) -> bool:
    objects = s3_client(endpoint).list_objects_v2(Bucket=BUCKET).get("Contents", ())
    return any(one["Key"].endswith("backup_stop_sentinel.json") for one in objects)


@contextlib.contextmanager
def webshop(reader: Reader, script: str, *, clients: int, rate: int) -> Iterator[None]:
    """Run a script of pgbench ``rate`` times per second."""
    reader.write("webshop.sql", f"{script};\n")
    cluster = reader.cluster()
    login = {"PGHOST": cluster.service_address(), "PGUSER": "shop", "PGPASSWORD": cluster.password("shop")}
    command = [binaries(18) / "bin/pgbench", "-n", "-fwebshop.sql", f"-c{clients}", f"-R{rate}", "-T1800", "shop"]
    with subprocess.Popen(command, cwd=reader.shell.folder, env=login | {"PGAPPNAME": "webshop"}) as process:
        try:
            yield
            assert process.poll() is None, "the application has failed"
        finally:
            process.kill()
