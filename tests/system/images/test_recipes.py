"""The build scripts of the database image, tested without a build."""

from __future__ import annotations

import importlib
import json
import os
import platform
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from types import ModuleType

import pytest

from localkube.node.installation import PackageError
from localkube.node.packages import MAJORS, PREVIEWS
from localkube.node.wheels import PINS
from pgherd.api.types import POSTGRES_VERSIONS, PREVIEW_VERSIONS
from pgherd_instance.config import defaults
from pgjobs.server_versions import ServerVersion
from tests.support.host.scratch import scratch_folder
from tests.support.servers.postgresql_server import UNPRIVILEGED_ID, pinned
from tests.system.images.containers import ROOT

Recipe = Callable[[str], ModuleType]


@pytest.fixture
def recipe(monkeypatch: pytest.MonkeyPatch) -> Iterator[Recipe]:
    """Import a build script. The scripts share a folder during the build and import each other by bare names."""
    folder = ROOT / "images/postgres"
    monkeypatch.syspath_prepend(str(folder))
    yield importlib.import_module
    for file in folder.glob("*.py"):
        sys.modules.pop(file.stem, None)


def test_missing_packages_fail_the_build_or_are_reported(recipe: Recipe, capsys: pytest.CaptureFixture[str]) -> None:
    packages = recipe("debian_packages")
    known = {
        "postgresql-17",
        "postgresql-17-jit",
        "postgresql-17-cron",
        "postgresql-plpython3-17",
        "postgresql-18-cron",
    }
    with pytest.raises(packages.SourceError, match=r"has no postgresql-17-hypopg, postgresql-17-repack, .*; omit 17"):
        packages.chosen("17", known)
    others = ("14", "14-cron", "14-hypopg", "14-repack", "14-pgaudit", "14-postgis-3", "14-pgvector")
    without_timescale = {f"postgresql-{name}" for name in others}
    assert set(packages.chosen("14", without_timescale)) == without_timescale, "it is compiled instead"
    with pytest.raises(packages.SourceError, match="has no postgresql-18-timescaledb; omit 18"):
        packages.chosen("18", {name.replace("14", "18") for name in without_timescale})
    assert packages.chosen("13", {"postgresql-13"}) == ["postgresql-13"], "no extension is required for it"
    chosen = packages.chosen("17", known, preview=True)
    assert chosen == ["postgresql-17", "postgresql-17-jit", "postgresql-17-cron", "postgresql-plpython3-17"]
    assert "PostgreSQL 17: no package for bg_mon, decoderbufs" in capsys.readouterr().err
    with pytest.raises(packages.SourceError, match="no PostgreSQL 14; it has 17"):
        packages.chosen("14", known)


def test_an_unknown_source_is_refused(recipe: Recipe) -> None:
    packages = recipe("debian_packages")
    with pytest.raises(packages.SourceError, match="use auto, pgdg, debian or wheels"):
        packages.install("tarball", ["17"])


@pytest.mark.skipif(not shutil.which("apt-get"), reason="needs apt")
@pytest.mark.parametrize("base", ["official", "one line", "without a key"])
def test_apt_accepts_added_releases_beside_those_of_the_base(recipe: Recipe, tmp_path: Path, base: str) -> None:
    """apt only reads its settings here."""
    archive, address = recipe("debian_archive"), "http://deb.debian.org/debian"
    folder = tmp_path / "etc/apt/sources.list.d"
    folder.mkdir(parents=True)
    (folder / "a.list").write_text("deb [signed-by=/pgdg.asc] file:/pgdg trixie-pgdg main\n")
    if base == "official":
        shutil.copy(ROOT / "images/base/debian.sources", folder)
    else:
        option = "[signed-by=/company.gpg]" if base == "one line" else ""
        folder.with_name("sources.list").write_text(f"deb {option} {address} trixie main\n")
    added = archive.release_list(address, archive.keyring(folder.parent), ["trixie", "forky"], sources=True)
    (folder / "added.list").write_text(added)
    (tmp_path / "apt.conf").write_text(f'Dir "{tmp_path}/";\n')
    command = ["apt-get", "indextargets", "--no-release-info", "--format", "$(RELEASE) $(IDENTIFIER)"]
    targets = subprocess.check_output(command, env={**os.environ, "APT_CONFIG": str(tmp_path / "apt.conf")}, text=True)
    assert {"trixie Sources", "forky Packages"} <= set(targets.splitlines())


@pytest.mark.parametrize(
    ("library", "required", "errors", "notes"),
    [
        ("wal2json", {"wal2json", "vector"}, ["vector is missing", "wal2json does not work"], []),
        ("wal2json", set(), [], ["wal2json does not work"]),
        ("set_user", set(), ["the server does not start"], []),
    ],
    ids=["promised", "optional", "preloaded"],
)
def test_a_library_for_another_server_is_found(
    recipe: Recipe, library: str, required: set[str], errors: list[str], notes: list[str]
) -> None:
    trial, folder = recipe("try_servers"), scratch_folder("pgherd-trial-")
    try:
        if os.getuid() == 0:
            os.chown(folder, UNPRIVILEGED_ID, UNPRIVILEGED_ID)
        installation = shutil.copytree(pinned(17), folder / "17", symlinks=True)
        shutil.copy(pinned(18) / "lib/test_decoding.so", installation / f"lib/{library}.so")
        lacking = [name for name in recipe("extensions").DESIRED if name != library]
        found = trial.judge(trial.Server(installation / "bin", folder), lacking, required)
    finally:
        shutil.rmtree(folder)
    assert [[line.partition(":")[0] for line in lines] for lines in found] == [errors, notes]
    assert f"{library}.so" in str(found)


def test_the_build_preloads_what_pods_do(recipe: Recipe) -> None:
    assert set(defaults.PRELOADED) <= {"pg_stat_statements", *recipe("extensions").PRELOADED}


@pytest.mark.parametrize("major", [14, 15, 16, 17, 18])
def test_a_pinned_build_must_have_the_documented_extensions(recipe: Recipe, major: int) -> None:
    rows = re.findall(rf"(?m)^\| (`.*`) \| [\d, ]*{major}[\d, ]* \|$", (ROOT / "docs/images.md").read_text())
    documented = set(re.findall(r"\w+", " ".join(rows)))
    promised = recipe("try_servers").promised(str(major), recipe("origins").Origins({str(major): "wheels"}))
    assert promised - {"postgis"} == documented - {"postgis"}, "PostGIS depends on the architecture"


def test_versions_that_lack_fixes_are_left_out(recipe: Recipe) -> None:
    packages, latest = recipe("debian_packages"), ServerVersion(17, 0).latest
    assert packages.against("17", f"{latest}-0+deb13u1") == ""
    assert packages.against("17", "17.2-1.pgdg130+1") == f"its package 17.2 lacks the fixes of {latest}"
    locked = json.loads((ROOT / "src/localkube/node/programs.json").read_text())
    pins = {major: pin[0] for major, pin in PINS.items()}
    pins |= {int(name[-2:]): one["x86_64"]["version"] for name, one in locked.items() if name.startswith("postgresql ")}
    kept = {major for major in pins if not packages.against(str(major), None)}
    assert kept == {major for major, pin in pins.items() if not ServerVersion.parse(pin).is_outdated}


def test_the_summary_names_a_server_that_lacks_fixes(recipe: Recipe) -> None:
    current, needed = ServerVersion(17, 0).latest, ServerVersion(18, 0).latest
    origins = recipe("origins").Origins({"17": "debian", "18": "wheels"}, notes=["A note."])
    assert list(recipe("summary").lines({"17": str(current), "18": "18.6"}, origins)) == [
        f"PostgreSQL {current} is Debian's package.",
        f"PostgreSQL 18.6 is a pinned build. NOT FOR PRODUCTION: it lacks the fixes of {needed}.",
        "A note.",
    ]


def test_the_default_build_has_the_versions_that_run_locally() -> None:
    final = [version for version in POSTGRES_VERSIONS if version not in PREVIEW_VERSIONS]
    recipe = (ROOT / "images/postgres/Containerfile").read_text()
    assert f'ARG MAJORS="{" ".join(final)}"' in recipe
    if platform.machine() == "x86_64":
        assert tuple(map(str, MAJORS + PREVIEWS)) == POSTGRES_VERSIONS


def test_the_image_has_everything_that_its_programs_import() -> None:
    recipe = (ROOT / "images/postgres/Containerfile").read_text()
    copied = set(re.findall(r"^COPY src/(\w+) /opt/pgherd/lib/", recipe, re.MULTILINE))
    installed = set(re.findall(r"^([\w-]+)==", (ROOT / "images/postgres/requirements.txt").read_text(), re.MULTILINE))
    sources = (file.read_text() for package in copied for file in (ROOT / "src" / package).rglob("*.py"))
    statement = re.compile(r"^\s*(?:import (\w+)[\w.]*(?: as \w+)?$|from (\w+)\S* import )", re.MULTILINE)
    imported = {"".join(found) for text in sources for found in statement.findall(text)}
    distributions = {"yaml": "pyyaml", "nacl": "pynacl", "backports": "backports-zstd", "etcd": "python-etcd"}
    # Python 3.14 has `compression`, for which older versions import the backport.
    foreign = imported - copied - sys.stdlib_module_names - {"compression"}
    assert {"psycopg", "msgspec"} <= foreign
    assert {distributions.get(name, name.replace("_", "-")) for name in foreign} <= installed


def test_sources_are_of_the_list_and_for_majors_that_there_are(recipe: Recipe) -> None:
    extensions, sources = recipe("extensions"), recipe("sources")
    for source in sources.SOURCES:
        assert source.extension in extensions.PACKAGES
        assert set(source.majors) <= set(MAJORS)
        assert len(bytes.fromhex(source.sha256)) == 32
    assert sources.RELEASES.keys() <= set(MAJORS)
    assert {source.extension for source in sources.SOURCES} == sources.DIGESTS.keys()


def test_only_scripts_for_very_old_upgrades_are_removed(recipe: Recipe, tmp_path: Path) -> None:
    (tmp_path / "thing.control").write_text("default_version = '5.9.1'\n")
    kept = ("thing--5.9.1.sql", "thing--5.4.0--5.9.1.sql", "thing--4.7.4--5.0.0.sql", "thing--5.8--5.9.1.sql")
    gone = ("thing--5.3.2--5.9.1.sql", "thing--4.6.0--4.7.4.sql", "thing--3.0--5.9.1.sql")
    for name in (*kept, *gone):
        (tmp_path / name).touch()
    recipe("unpack_extensions").drop_old_upgrades(tmp_path, "thing")
    assert {path.name for path in tmp_path.glob("*.sql")} == set(kept)
    (tmp_path / "thing--5.9.1.sql").rename(tmp_path / "thing--5.0.sql")
    for name in gone:
        (tmp_path / name).touch()
    recipe("unpack_extensions").drop_old_upgrades(tmp_path, "thing")
    assert all((tmp_path / name).exists() for name in gone), "a new one is made through all of them"


def test_a_version_without_a_build_names_the_fix(recipe: Recipe) -> None:
    with pytest.raises(PackageError, match=r"no build of PostgreSQL 11 .* Omit 11"):
        list(recipe("install_postgresql").install(11))


def test_a_version_is_read_with_and_without_quotes(recipe: Recipe, tmp_path: Path) -> None:
    (tmp_path / "one.control").write_text("comment = 'default_version'\ndefault_version = '1.2'\n")
    (tmp_path / "two.control").write_text("default_version=3\n")
    (tmp_path / "three.control").write_text("relocatable = true\n")
    assert recipe("contents").extensions_in(tmp_path) == {"one": "1.2", "two": "3"}


def test_the_newest_earlier_timescale_libraries_are_kept(recipe: Recipe, tmp_path: Path) -> None:
    earlier = [f"17/lib/timescaledb-2.{minor}.0.so" for minor in range(7, 15)]
    others = ["17/lib/timescaledb.so", "17/lib/vector.so", "13/lib/timescaledb-2.7.0.so"]
    for image, files in (("earlier", [*earlier, *others]), ("installed", [earlier[-1], others[0]])):
        for file in (tmp_path / image / name for name in files):
            file.parent.mkdir(parents=True, exist_ok=True)
            file.touch()
    recipe("keep_libraries").keep(tmp_path / "earlier", tmp_path / "installed", tmp_path / "kept")
    kept = {str(file.relative_to(tmp_path / "kept")) for file in (tmp_path / "kept").rglob("*.so")}
    assert kept == set(earlier[2:-1])
