"""Only commands with a fixed target may continue after a finished migration."""

from __future__ import annotations

import shlex

import pytest

from pgherd.cli.migration.commits.targets import has_fixed_target, tool_name

FIXED = [
    "alembic upgrade head",
    "/venv/bin/python3.13 -m alembic -c db/alembic.ini downgrade ae1027a6acf",
    "uv run python manage.py migrate shop 0004 --noinput",
    "flyway -locations=filesystem:sql migrate",
    "npx node-pg-migrate up -m migrations",
    "bin/rails db:migrate",
    "npx dbmate --no-dump-schema -d db up",
]
RELATIVE_OR_UNKNOWN = [
    "alembic downgrade -2",
    "alembic upgrade +2",
    "alembic downgrade shop@-2",
    "flyway -target=next migrate",
    "flyway -X undo migrate",
    "node-pg-migrate up --no-lock 2",
    "node-pg-migrate down 2",
    "bin/rails db:rollback STEP=2",
    "sh -c 'alembic downgrade -1 && alembic upgrade head'",
    "dbmate rollback",
    "npm run migrate",
    "",
]


@pytest.mark.parametrize("command", FIXED + RELATIVE_OR_UNKNOWN)
def test_a_target_is_fixed_only_if_that_is_known(command):
    assert has_fixed_target(shlex.split(command)) == (command in FIXED)


@pytest.mark.parametrize(
    ("command", "name"),
    [
        ("/venv/bin/python3.13 -m alembic -x password=secret upgrade head", "alembic"),
        ("uv run python manage.py migrate", "manage.py"),
        ("python -c secret", "python"),
        ("", ""),
    ],
)
def test_only_the_name_of_the_tool_is_recorded(command, name):
    assert tool_name(shlex.split(command)) == name
