"""Real applications, each of which creates its database with its own migrations."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

from tests.support.host.fetched import from_maven, from_npm, from_pypi


@dataclass(frozen=True)
class Site:
    """An empty database, its owner's login, and a folder for the application's files."""

    host: str
    port: int
    database: str
    user: str
    password: str
    folder: Path

    def url(self, scheme: str = "postgresql") -> str:
        return f"{scheme}://{self.user}:{quote(self.password, safe='')}@{self.host}:{self.port}/{self.database}"

    def run(self, *command: str | Path, **variables: str) -> None:
        login = {"PGHOST": self.host, "PGPORT": str(self.port), "PGUSER": self.user, "PGPASSWORD": self.password}
        environment = {**os.environ, **login, "PGDATABASE": self.database, "HOME": str(self.folder), **variables}
        done = subprocess.run(command, cwd=self.folder, env=environment, capture_output=True, text=True, check=False)
        assert done.returncode == 0, (done.stdout + done.stderr)[-3000:]


@dataclass(frozen=True)
class Application:
    """``write`` adds a row to one of its tables, with the text ``%(mark)s``. ``marks`` selects those texts."""

    migrate: Callable[[Site], None]
    write: str
    marks: str


def airflow(site: Site) -> None:
    programs = from_pypi("apache-airflow==3.3.2", "psycopg2-binary", "psycopg[binary]", "asyncpg") / "bin"
    site.run(programs / "airflow", "db", "migrate", AIRFLOW__DATABASE__SQL_ALCHEMY_CONN=site.url("postgresql+psycopg2"))


def django_oscar(site: Site) -> None:
    programs = from_pypi("django-oscar==4.2.1", "psycopg[binary]", "sorl-thumbnail") / "bin"
    (site.folder / "shop.py").write_text(f"""
import oscar
from oscar.defaults import *
INSTALLED_APPS = [*oscar.INSTALLED_APPS, "sorl.thumbnail"]
DATABASES = {{"default": {{"ENGINE": "django.db.backends.postgresql", "NAME": "{site.database}"}}}}
HAYSTACK_CONNECTIONS = {{"default": {{"ENGINE": "haystack.backends.simple_backend.SimpleEngine"}}}}
SECRET_KEY, SITE_ID, STATIC_URL = "only for this test", 1, "/static/"
""")
    site.run(programs / "python", "-m", "django", "migrate", "--skip-checks", "--settings=shop")


def graphile_worker(site: Site) -> None:
    program = from_npm("graphile-worker@0.18.0") / "node_modules/.bin/graphile-worker"
    site.run(program, "--schema-only", DATABASE_URL=site.url())


def keycloak(site: Site) -> None:
    (home,) = from_maven("org.keycloak:keycloak-quarkus-dist:26.5.6:tar.gz").iterdir()
    site.run(
        *(home / "bin/kc.sh", "bootstrap-admin", "user", "--username=first", "--password:env=PGPASSWORD"),
        KC_DB="postgres",
        KC_DB_URL=f"jdbc:postgresql://{site.host}:{site.port}/{site.database}",
        KC_DB_USERNAME=site.user,
        KC_DB_PASSWORD=site.password,
        KC_CACHE="local",
        JAVA_OPTS_APPEND="-XX:TieredStopAtLevel=1",
    )


def mlflow(site: Site) -> None:
    programs = from_pypi("mlflow-skinny==3.18.0", "alembic", "psycopg2-binary", "pandas") / "bin"
    log = "import mlflow; mlflow.start_run(); mlflow.log_metric('loss', float('nan')); mlflow.end_run()"
    url = site.url("postgresql+psycopg2")
    site.run(programs / "python", "-c", log, MLFLOW_TRACKING_URI=url, MLFLOW_DISABLE_TELEMETRY="true")


def pg_boss(site: Site) -> None:
    script = """
const { PgBoss } = await import(process.env.MODULE);
const boss = await new PgBoss(process.env.DATABASE_URL).start();
await boss.createQueue("mail");
await boss.createQueue("reports", { partition: true });
await boss.send("reports", { month: 12 });
await boss.stop({ graceful: false });"""
    module = from_npm("pg-boss@12.38.1") / "node_modules/pg-boss/dist/index.js"
    site.run("node", "--input-type=module", "--eval", script, MODULE=str(module), DATABASE_URL=site.url())


def procrastinate(site: Site) -> None:
    programs = from_pypi("procrastinate==3.10.0", "psycopg[binary]") / "bin"
    (site.folder / "tasks.py").write_text("from procrastinate import *\napp = App(connector=PsycopgConnector())\n")
    site.run(programs / "python", "-m", "procrastinate", "--app=tasks.app", "schema", "--apply")


def synapse(site: Site) -> None:
    programs = from_pypi("matrix-synapse==1.163.2", "psycopg2-binary") / "bin"
    configuration = site.folder / "homeserver.yaml"
    generate = ["--generate-config", "--server-name=example.org", "--report-stats=no"]
    site.run(programs / "synapse_homeserver", f"--config-path={configuration}", *generate)
    with configuration.open("a") as file:
        file.write(f"\ndatabase: {json.dumps({'name': 'psycopg2', 'args': {'dbname': site.database}})}\n")
    site.run(programs / "update_synapse_database", f"--database-config={configuration}", "--run-background-updates")


APPLICATIONS = {
    "airflow": Application(
        airflow, "INSERT INTO log (dttm, event, extra) VALUES (now(), 'test', %(mark)s)", "SELECT extra FROM log"
    ),
    "django_oscar": Application(
        django_oscar,
        "INSERT INTO basket_basket (status, date_created) VALUES (%(mark)s, now())",
        "SELECT status FROM basket_basket",
    ),
    "graphile_worker": Application(
        graphile_worker,
        "SELECT graphile_worker.add_job('mail', job_key => %(mark)s)",
        "SELECT key FROM graphile_worker.jobs",
    ),
    "keycloak": Application(
        keycloak,
        "INSERT INTO event_entity (id, type) VALUES (%(mark)s, 'LOGIN')",
        "SELECT id FROM event_entity",
    ),
    "mlflow": Application(
        mlflow,
        "INSERT INTO params (key, value, run_uuid) SELECT %(mark)s, '1', min(run_uuid) FROM runs",
        "SELECT key FROM params",
    ),
    "pg_boss": Application(
        pg_boss,
        "INSERT INTO pgboss.job (name, data) VALUES ('mail', to_jsonb(%(mark)s::text))",
        "SELECT data #>> '{}' FROM pgboss.job",
    ),
    "procrastinate": Application(
        procrastinate,
        "INSERT INTO procrastinate_jobs (queue_name, task_name) VALUES ('default', %(mark)s)",
        "SELECT task_name FROM procrastinate_jobs",
    ),
    "synapse": Application(
        synapse,
        "INSERT INTO user_ips (user_id, access_token, ip, user_agent, last_seen)"
        " VALUES ('@first:example.org', %(mark)s, '192.0.2.1', 'test', 1)",
        "SELECT access_token FROM user_ips",
    ),
}
