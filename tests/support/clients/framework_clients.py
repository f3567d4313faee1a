"""Commands that connect with common frameworks. Each takes a connection string, and prints its session's role."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

from tests.support.clients.driver_clients import NODE_PG
from tests.support.clients.example_clients import EXAMPLES
from tests.support.host.fetched import fetched, from_pypi
from tests.support.host.tools import require

PROGRAMS = Path(__file__).parent / "frameworks"
PYTHON = ("django==5.2.*", "dj-database-url==3.1.*", "psycopg[binary]", "sqlalchemy[asyncio]==2.1.*", "asyncpg==0.32.*")
PRISMA = ("prisma@7", "@prisma/client@7", "@prisma/adapter-pg@7")
PRISMA_SCHEMA = """
generator client {
  provider = "prisma-client-js"
}
datasource db {
  provider = "postgresql"
}
"""


def with_python(driver: str) -> list[str]:
    return [str(from_pypi(*PYTHON) / "bin/python"), str(PROGRAMS / "with_python.py"), driver]


def with_node(driver: str) -> list[str]:
    def install(folder: Path) -> None:
        # The scripts would download the engine for migrations, which no registry has. The client does not need it.
        _run(folder, "npm", "install", "--silent", "--ignore-scripts", "--prefix", str(folder), NODE_PG, *PRISMA)
        (folder / "schema.prisma").write_text(PRISMA_SCHEMA)
        _run(
            folder,
            "node_modules/.bin/prisma",
            "generate",
            PRISMA_SCHEMA_ENGINE_BINARY="/bin/true",
            CHECKPOINT_DISABLE="1",
        )

    modules = _built("npm", "prisma-7", install) / "node_modules"
    return ["env", f"NODE_PATH={modules}", "node", str(PROGRAMS / "with_node.js"), driver]


def with_pgx() -> list[str]:
    def install(folder: Path) -> None:
        for file in (EXAMPLES / "go/go.mod", EXAMPLES / "go/go.sum", PROGRAMS / "with_pgx.go"):
            shutil.copy(file, folder)
        _run(folder, "go", "build", "-o", "with_pgx", ".")

    return [str(_built("go", "with-pgx", install) / "with_pgx")]


def with_java(program: str) -> list[str]:
    def install(folder: Path) -> None:
        shutil.copy(PROGRAMS / "java/pom.xml", folder)
        _run(folder, "mvn", "-B", "-q", "dependency:copy-dependencies")

    libraries = _built("mvn", "flyway-11-debezium-3", install) / "target/dependency/*"
    return ["java", "-XX:TieredStopAtLevel=1", "-cp", str(libraries), str(PROGRAMS / f"java/{program}.java")]


def _built(tool: str, name: str, install: Callable[[Path], None]) -> Path:
    require(tool)
    return fetched(name, install)


def _run(folder: Path, *command: str, **variables: str) -> None:
    subprocess.run(command, cwd=folder, env={**os.environ, **variables}, check=True)
