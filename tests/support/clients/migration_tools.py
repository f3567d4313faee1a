"""Projects of real migration tools, set up as docs/schema-changes.md says.

Each function writes a project into a folder and returns its command. Its first migration creates the table
``<tool>_orders``. With ``second``, another one adds the column ``note``.
"""

from __future__ import annotations

from pathlib import Path

from tests.support.clients.framework_clients import with_java
from tests.support.host.fetched import from_npm, from_pypi

ALEMBIC_ENV = """
import os
from alembic import context
from sqlalchemy import create_engine

with create_engine(os.environ["DATABASE_URL"]).connect() as connection:
    context.configure(connection=connection)
    with context.begin_transaction():
        context.run_migrations()
"""
ALEMBIC_STEP = """
import sqlalchemy as sa
from alembic import op

revision, down_revision = {!r}, {!r}

def upgrade():
    op.{}
"""
DJANGO_SETTINGS = """
import dj_database_url

SECRET_KEY = "test"
INSTALLED_APPS = ["django.contrib.contenttypes", "django.contrib.auth", "django.contrib.sessions", "shop"]
DATABASES = {"default": dj_database_url.config()}
"""
DJANGO_STEP = """
from django.db import migrations, models

class Migration(migrations.Migration):
    dependencies = {!r}
    operations = [migrations.{}]
"""


def django(folder: Path, *, second: bool) -> list[str]:
    create = 'CreateModel("Order", [("id", models.BigAutoField(primary_key=True))], {"db_table": "django_orders"})'
    add = 'AddField("Order", "note", models.TextField(null=True))'
    files = {"settings.py": DJANGO_SETTINGS, "shop/__init__.py": "", "shop/migrations/__init__.py": ""}
    files["shop/migrations/0001_first.py"] = DJANGO_STEP.format([], create)
    _write(
        folder, files, second and {"shop/migrations/0002_note.py": DJANGO_STEP.format([("shop", "0001_first")], add)}
    )
    # Later versions refuse PostgreSQL 12.
    python = str(from_pypi("django==4.2.*", "dj-database-url==3.*", "psycopg[binary]") / "bin/python")
    return [python, "-m", "django", "migrate", "--settings=settings", f"--pythonpath={folder}"]


def alembic(folder: Path, *, second: bool) -> list[str]:
    create = 'create_table("alembic_orders", sa.Column("id", sa.Integer, primary_key=True))'
    add = 'add_column("alembic_orders", sa.Column("note", sa.Text))'
    files = {"alembic.ini": f"[alembic]\nscript_location = {folder}\n", "env.py": ALEMBIC_ENV}
    files["versions/first.py"] = ALEMBIC_STEP.format("first", None, create)
    _write(folder, files, second and {"versions/note.py": ALEMBIC_STEP.format("note", "first", add)})
    python = str(from_pypi("alembic==1.*", "sqlalchemy==2.1.*", "psycopg[binary]") / "bin/python")
    return [python, "-m", "alembic", "-c", str(folder / "alembic.ini"), "upgrade", "head"]


def flyway(folder: Path, *, second: bool) -> list[str]:
    files = {"V1__first.sql": "CREATE TABLE flyway_orders (id int PRIMARY KEY);"}
    _write(folder, files, second and {"V2__note.sql": "ALTER TABLE flyway_orders ADD note text;"})
    return [*with_java("MigrateWithFlyway"), str(folder)]


def node(folder: Path, *, second: bool) -> list[str]:
    step = "exports.up = (pgm) => {{ pgm.{}; }};\n"
    files = {"1700000000001_first.cjs": step.format("createTable('node_orders', {id: 'id'})")}
    add = step.format("addColumns('node_orders', {note: 'text'})")
    _write(folder, files, second and {"1700000000002_note.cjs": add})
    return [str(from_npm("node-pg-migrate@8") / "node_modules/.bin/node-pg-migrate"), "up", "-m", str(folder)]


def dbmate(folder: Path, *, second: bool) -> list[str]:
    """It is written in Go, and uses the driver lib/pq."""
    step = "-- migrate:up\n{};\n-- migrate:down\n"
    files = {"1_first.sql": step.format("CREATE TABLE dbmate_orders (id int PRIMARY KEY)")}
    _write(folder, files, second and {"2_note.sql": step.format("ALTER TABLE dbmate_orders ADD note text")})
    return [str(from_npm("dbmate@2") / "node_modules/.bin/dbmate"), "--no-dump-schema", "-d", str(folder), "up"]


TOOLS = {tool.__name__: tool for tool in (django, alembic, flyway, node, dbmate)}


def _write(folder: Path, files: dict[str, str], more: dict[str, str] | bool) -> None:
    for name, text in (files | (more or {})).items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


if __name__ == "__main__":
    # The network of `make kubernetes` reaches no registry.
    import contextlib
    import tempfile

    import pytest

    for tool in TOOLS.values():
        with tempfile.TemporaryDirectory() as scratch, contextlib.suppress(pytest.skip.Exception):
            tool(Path(scratch), second=False)
