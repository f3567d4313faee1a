"""Two extensions that work only if they are preloaded, compiled for the pinned PostgreSQL 16, 17 and 18.

``own_wal_records`` has its own WAL records (``WRITE_RECORD``) and its own index method for ``integer``, as in
``CREATE INDEX ON t USING own_index (n)``. ``pgaudit`` is the real one, in version 17.1 for all servers.

* One server: ``running_server(17, PRELOADING, programs=extended(17) / "bin")``.
* All servers, pods and platforms that a block creates: ``with using_extended(17, 18):``. They must still preload
  ``LIBRARIES``.
* An image for ``spec.extensions``: ``write_image(platform.home / "images/NAME:TAG", 17, 18)``, with
  ``preload: LIBRARIES``.
"""

from __future__ import annotations

import hashlib
import os
import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest
import requests

from localkube.node import conda, previews
from localkube.node.installation import install_once, run
from localkube.node.packages import LOCK
from tests.support.host.tools import require, unavailable
from tests.support.servers.postgresql_server import package_cache, pinned

OWN = "own_wal_records"
LIBRARIES = [OWN, "pgaudit"]
PRELOADING = {"shared_preload_libraries": ",".join(LIBRARIES)}
WRITE_RECORD = "SELECT write_own_record()"

_SOURCE = Path(__file__).with_name(f"{OWN}.c")
_CONTROL = f"default_version = '1'\nmodule_pathname = '$libdir/{OWN}'\nrelocatable = true\n"
_SCRIPT = """
CREATE FUNCTION write_own_record() RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'emit';
CREATE FUNCTION own_index_handler(internal) RETURNS index_am_handler LANGUAGE c AS 'MODULE_PATHNAME', 'handler';
CREATE ACCESS METHOD own_index TYPE INDEX HANDLER own_index_handler;
CREATE OPERATOR CLASS own_integers DEFAULT FOR TYPE integer USING own_index
    AS OPERATOR 1 =, FUNCTION 1 hashint4(integer);
"""
_PGAUDIT = "pool/main/p/pgaudit-17/pgaudit-17_17.1.orig.tar.gz"
_PGAUDIT_SHA256 = "9c5f37504d393486cc75d2ced83f75f5899be64fa85f689d6babb833b4361e6c"


def write_image(root: Path, *majors: int) -> Path:
    """Fill ``root`` with the files of an extension image."""
    for major in majors:
        shutil.copytree(_compiled(major) / "lib", root / f"usr/lib/postgresql/{major}/lib")
        shutil.copytree(_compiled(major) / "share", root / f"usr/share/postgresql/{major}")
    return root


def extended(major: int) -> Path:
    """Return a copy of the pinned installation that also has both extensions."""
    original, files = pinned(major), _compiled(major)

    def fill(tree: Path) -> None:
        shutil.copytree(original, tree, symlinks=True, copy_function=os.link, dirs_exist_ok=True)
        shutil.copytree(files, tree, dirs_exist_ok=True)

    return install_once(original.with_name(files.name), fill)


@contextmanager
def using_extended(*majors: int) -> Iterator[None]:
    """Let all servers, pods and platforms that the block creates take the :func:`extended` installations."""
    with pytest.MonkeyPatch.context() as patch:
        for major in majors:
            patch.setenv(f"POSTGRESQL_{major}", str(extended(major)))
        yield


def _compiled(major: int) -> Path:
    """Return a folder with ``lib`` and ``share``. They are built once for each server and source."""
    require("gcc")

    def fill(tree: Path) -> None:
        headers, scripts = _headers(major, tree.parent / "headers"), tree / "share/extension"
        audit = _pgaudit(major, tree.parent)
        scripts.mkdir(parents=True)
        (tree / "lib").mkdir()
        for source in (_SOURCE, audit / "pgaudit.c"):
            library = tree / f"lib/{source.stem}.so"
            run("gcc", "-shared", "-fPIC", "-D_GNU_SOURCE", f"-I{headers}", "-o", str(library), str(source))
        (scripts / f"{OWN}.control").write_text(_CONTROL)
        (scripts / f"{OWN}--1.sql").write_text(_SCRIPT)
        for file in (audit / "pgaudit.control", *audit.glob("*.sql")):
            shutil.copy(file, scripts)

    edition = hashlib.sha256(_SOURCE.read_bytes() + (_CONTROL + _SCRIPT + _PGAUDIT_SHA256).encode()).hexdigest()[:8]
    return install_once(package_cache() / "extensions" / f"{pinned(major).name}-extended-{edition}", fill)


def _headers(major: int, scratch: Path) -> Path:
    """Return the server's headers. The installations from conda-forge omit them, so they are fetched again."""
    if (program := conda.locked(LOCK, f"postgresql {major}")) is None:
        return pinned(major) / "include/server"
    packages = {file: digest for file, digest in program.packages.items() if re.search("/(postgresql|libpq)-", file)}
    scratch.mkdir()
    conda.unpack(replace(program, packages=packages), scratch, scratch, omitted=("bin", "lib", "share"))
    # The build's C library still had this header.
    (scratch / "include/server/xlocale.h").write_text("#include <locale.h>\n")
    return scratch / "include/server"


def _pgaudit(major: int, scratch: Path) -> Path:
    """Return the folder with the source of pgaudit."""
    if not previews.is_debian():
        unavailable("no pgaudit: it comes from Debian's archive")
    answer = requests.get(previews.mirror("trixie") + _PGAUDIT, timeout=conda.TIMEOUT)
    if hashlib.sha256(answer.content).hexdigest() != _PGAUDIT_SHA256:
        unavailable(f"Debian's archive does not give {_PGAUDIT}: status {answer.status_code}")
    archive = scratch / "pgaudit.tar.gz"
    archive.write_bytes(answer.content)
    run("tar", "-xf", str(archive), "--no-same-owner", "-C", str(scratch))
    (source,) = scratch.glob("pgaudit-*/pgaudit.c")
    # It does not use this header, which needs those of Kerberos and OpenSSL.
    text = source.read_text().replace('#include "libpq/auth.h"', "")
    if major >= 18:
        # The only hook that has changed.
        text = text.replace(", bool execute_once", "").replace(", execute_once", "")
    source.write_text(text)
    return source.parent
