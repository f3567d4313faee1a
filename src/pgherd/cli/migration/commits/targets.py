"""Recognizes commands that end at the same migration wherever they begin.

Only those can run again after they have finished some migrations. ``alembic downgrade -2`` would go back two more.
PostgreSQL cannot tell the two kinds apart, so a command that is not known here counts as relative.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

_LAUNCHER = r"(\S*/)?(python[\d.]*( -m)?|npx|bundle exec|(uv|poetry) run) "
_WITH_VALUE = "-c|--config|-d|-n|--name|-m|--migrations-dir|--settings|--database|--schema"
_OPTIONS = rf"( ({_WITH_VALUE}) [^-\s]\S*| (?!-target=next)--?[a-zA-Z]\S*)*"
_ACTIONS = {
    "alembic": r"(upgrade|downgrade) \w+",
    r"(manage\.py|django|django-admin)": r"migrate( \w+){0,2}",
    "flyway": "migrate",
    "node-pg-migrate": "up",
    "(rails|rake|sequelize|sequelize-cli)": "db:migrate",
    "prisma": "migrate deploy",
    "knex": "migrate:latest",
    "liquibase": "update",
    "goose": "up",
    "dbmate": "(up|migrate)",
    "drizzle-kit": "migrate",
}
_COMMANDS = [rf"({_LAUNCHER})*(\S*/)?{tool}{_OPTIONS} {action}{_OPTIONS}" for tool, action in _ACTIONS.items()]


def has_fixed_target(argv: Sequence[str]) -> bool:
    """True if a second run continues the first, and goes no further."""
    line = " ".join(argv)
    return any(re.fullmatch(command, line) for command in _COMMANDS)


def tool_name(argv: Sequence[str]) -> str:
    """Return the name of the program without its path, and without a launcher such as ``npx``."""
    found = re.match(rf"({_LAUNCHER})*(?!-)(\S*/)?(?P<name>[\w.-]+)( |$)", " ".join(argv))
    return found["name"] if found else ""
