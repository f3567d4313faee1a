"""Extension images are combined with every major version, and broken ones fail the check with their reason."""

from __future__ import annotations

import asyncio
import json
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest

from localkube.node.packages import MAJORS
from localkube.node.sandbox import probe
from pgherd.api.manifest.extensions import Extension
from pgherd.observe.extension_uses import used_extensions
from pgherd_instance.config import machine
from pgherd_instance.config.configuration import configure
from pgherd_instance.config.environment import parse
from pgherd_instance.postgres.extended_installation import provide
from tests.support.servers.extension_images import NAME, write_image
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, binaries, running_server

pytestmark = pytest.mark.system


@pytest.fixture
def root() -> Iterator[Path]:
    """A pod's root directory, which an unprivileged user can enter."""
    with tempfile.TemporaryDirectory(prefix="ext-") as name:
        for directory in ("usr/lib/postgresql", "opt/postgresql", "dev"):
            (Path(name) / directory).mkdir(parents=True)
        (Path(name) / "dev/termination-log").touch()
        yield Path(name)


def pod(root: Path, *majors: int, preload: tuple[str, ...] = (NAME,), **more: str) -> dict[str, str]:
    """Install the majors, and return the pod's variables."""
    for major in majors:
        (root / f"usr/lib/postgresql/{major}").symlink_to(binaries(major))
    extensions = json.dumps([{"name": NAME, "image": "extra:1", "preload": preload}])
    return {
        "HOSTNAME": "db-0",
        "POD_IP": "127.0.0.1",
        "PGHERD_POD_ROOT": str(root),
        "PGHERD_EXTENSIONS": extensions,
        "PGVERSION": str(majors[0]),
        **more,
    }


def image(root: Path) -> Path:
    return root / "opt/extensions" / NAME


def started(variables: dict[str, str]) -> tuple[Path, list[str], list[str]]:
    """Return the programs, the preloaded libraries and the warnings of a pod that starts."""
    environment = parse(variables)
    provide(variables, environment.paths)
    configured = configure(environment, machine.observe(environment, ()))
    libraries = configured.patroni["postgresql"]["parameters"]["shared_preload_libraries"]
    return Path(configured.bin_dir), libraries.split(","), configured.notes


def checked(root: Path, variables: dict[str, str], *majors: int) -> str:
    """Run the check as its pod does. Return the termination message, which is empty if it passes."""
    sandbox = probe(binaries(majors[0]), namespaces=False)
    for path in (root, *root.rglob("*")):
        sandbox.own(path)
    command = [*sandbox.become, sandbox.python, "-m", "pgherd_instance", "check-image", *map(str, majors)]
    environment = {**variables, "PATH": "/usr/bin:/bin", "PYTHONPATH": sandbox.pythonpath}
    done = subprocess.run(command, env=environment, cwd=root, capture_output=True, text=True, check=False)
    message = (root / "dev/termination-log").read_text()
    assert bool(done.returncode) == bool(message), done.stderr
    return message


def test_the_server_finds_the_files_and_the_original_is_untouched(root: Path) -> None:
    write_image(image(root), 18)
    own = {"bin_dir": "/usr/lib/postgresql/18/bin", "parameters": {"shared_preload_libraries": "auto_explain"}}
    programs, libraries, _ = started(pod(root, 18, SPILO_CONFIGURATION=json.dumps({"postgresql": own})))
    assert libraries == ["auto_explain", NAME]
    lib, shared = subprocess.check_output([programs / "pg_config", "--pkglibdir", "--sharedir"], text=True).split()
    for file in (
        f"{lib}/{NAME}.so",
        f"{lib}/plpgsql.so",
        f"{shared}/extension/{NAME}.control",
        f"{shared}/postgres.bki",
    ):
        assert Path(file).is_file()
    assert not list(binaries(18).glob(f"*/**/{NAME}.*"))


def test_a_member_starts_without_an_extension_that_lacks_its_version(root: Path) -> None:
    (image(root) / "usr/lib/postgresql/17/lib").mkdir(parents=True)
    programs, libraries, notes = started(pod(root, 18))
    assert (programs / "postgres").resolve() == (binaries(18) / "bin/postgres").resolve()
    assert NAME not in libraries
    assert f"spec.extensions: {NAME} is missing for this version; not preloaded" in notes


USES = {
    "CREATE EXTENSION extra": ("DROP EXTENSION extra", "database shop has the extension extra"),
    "CREATE FUNCTION f(internal) RETURNS real LANGUAGE c AS '$libdir/extra.so', 'seg_size'": (
        "DROP FUNCTION f",
        "function f in database shop needs the library extra",
    ),
    "ALTER ROLE app IN DATABASE shop SET session_preload_libraries = auto_explain, extra": (
        "ALTER ROLE app IN DATABASE shop RESET ALL",
        "session_preload_libraries of role app in database shop needs the library extra",
    ),
    "ALTER SYSTEM SET shared_preload_libraries = extra": (
        "ALTER SYSTEM RESET ALL",
        "ALTER SYSTEM SET shared_preload_libraries needs the library extra",
    ),
}
"""Statement → its reverse, and the reason that the user gets in between."""


def test_the_operator_finds_each_use_of_a_removed_image(root: Path) -> None:
    write_image(image(root), 18)
    root.chmod(0o755)
    programs, _, _ = started(pod(root, 18))
    with running_server(18, {"shared_preload_libraries": NAME}, programs=programs) as server:

        def reason(preload: tuple[str, ...] = (NAME,), parameter: str = "") -> str:
            removed = Extension.model_validate({"name": NAME, "image": "extra:1", "preload": list(preload)})
            found = asyncio.run(used_extensions([removed], [server.address()], parameter))
            return found.get(NAME, "").partition(". To fix")[0]

        def execute(database: str, statement: str) -> None:
            login = {"host": server.host, "port": server.port, "password": SUPERUSER_PASSWORD.reveal()}
            with psycopg.connect(f"user=postgres dbname={database}", autocommit=True, **login) as session:
                session.execute(statement.encode())

        execute("postgres", "CREATE ROLE app")
        execute("postgres", "CREATE DATABASE shop")
        for statement, (reverse, expected) in USES.items():
            execute("shop", statement)
            assert reason() == expected
            execute("shop", reverse)
        assert reason() == ""
        assert reason(preload=()) == "the parameter shared_preload_libraries needs the library extra"
        assert reason(parameter='a, "extra"') == "spec.postgresql.parameters needs the library extra"
    assert reason().startswith("the databases cannot be checked for uses: database postgres@")


@pytest.mark.long
@pytest.mark.parametrize("major", MAJORS)
def test_every_major_version_creates_the_extension(root: Path, major: int) -> None:
    write_image(image(root), major)
    assert checked(root, pod(root, major), major) == ""


@pytest.mark.long
@pytest.mark.parametrize(
    ("fault", "reason"),
    [
        ("other version", "the image extra:1 of extension extra has no files for PostgreSQL 18 (only for 17)"),
        ("no library to preload", "has no library absent to preload for PostgreSQL 18"),
        ("whole server", "contains a PostgreSQL server"),
        ("built for 17, preloaded", "does not start with the preloaded libraries: incompatible library"),
        ("built for 17", "Server is version 18, library is version 17"),
        ("no library", "extension extra fails on PostgreSQL 18: could not access file"),
        ("no system library", "libX.so.6: cannot open shared object file"),
        ("library of a parameter", 'could not access file "removed"'),
    ],
)
def test_a_broken_image_fails_with_its_reason(root: Path, fault: str, reason: str) -> None:
    write_image(image(root), 17 if fault == "other version" else 18, built_for=17 if "built" in fault else 0)
    library = image(root) / f"usr/lib/postgresql/18/lib/{NAME}.so"
    preload = {"no library to preload": ("absent",), "built for 17, preloaded": (NAME,)}.get(fault, ())
    if fault == "whole server":
        shutil.copytree(library.parent, library.parents[1] / "bin")
        (library.parents[1] / "bin/postgres").touch()
    elif fault == "no library":
        library.unlink()
    elif fault == "no system library":
        library.write_bytes(library.read_bytes().replace(b"libc.so.6", b"libX.so.6"))
    own = "removed" if fault == "library of a parameter" else ""
    assert reason in checked(root, pod(root, 18, preload=preload, PGHERD_LIBRARIES=own), 18)
