"""The database image's extensions can be created, behave as in Spilo, and match the documentation."""

from __future__ import annotations

import contextlib
import json
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from pgherd.api.types import POSTGRES_VERSIONS, PREVIEW_VERSIONS
from pgjobs.server_versions import ServerVersion
from tests.pgherd_instance.api_server import ApiServer
from tests.system.images import round_trips
from tests.system.images.containers import ROOT, Container
from tests.system.images.postgres_pods import ENTRYPOINT, RESTRICTED, Member, for_group, lives, majors, pod, sql

NOTHING_PROMISED = {"12", "13", *PREVIEW_VERSIONS}
"""Versions that get only those extensions that are packaged for them."""
OUTPUT_PLUGINS = {"wal2json": "wal2json", "decoderbufs": "decoderbufs", "pglogical": "pglogical_output"}
COPY_PLUGIN_LIST = "SELECT format('SET %s = %s', name, setting) FROM pg_settings WHERE name = 'output_plugin_libraries'"
POST_INIT = ("/scripts/post_init.sh", "zalandos", "postgres")
# Extensions that cannot be created: one for PostgreSQL 9.4 only, Debian's versioned names, and control files without a
# script.
NOBODYS = re.compile(r"pglogical_origin|.*-3|decoderbufs")


@pytest.fixture(scope="module", params=POSTGRES_VERSIONS)
def server(
    request: pytest.FixtureRequest, api: ApiServer, postgres_root: Path, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Container]:
    """The leader of a new cluster, as our runtime configures it, of each major that the image has."""
    major = str(request.param)
    if major not in majors(postgres_root):
        pytest.skip(f"the image has no PostgreSQL {major}")
    folder = tmp_path_factory.mktemp(f"major{major}")
    volume = folder / "volume"
    volume.mkdir()
    for_group(volume, 103)
    with pod(api, postgres_root, folder / "pod", RESTRICTED, volume, Member(major=major)) as container:
        container.start(*ENTRYPOINT)
        lives(container)
        # It waits for the run that Patroni began.
        container.wait("the contract's objects are there", lambda: container.exec(*POST_INIT) == "")
        yield container


def ask(container: Container, *statements: str) -> list[str]:
    return sql(container, *statements).splitlines()


def test_a_release_has_all_its_major_versions(postgres_image: str, postgres_root: Path) -> None:
    """The other tests skip a version that the image lacks."""
    if "PGHERD_TEST_MAJORS" not in os.environ:
        pytest.skip("only hack/release test-images knows the versions")
    previews = os.environ["PGHERD_TEST_PREVIEWS"].split() if postgres_image.endswith("-preview") else []
    desired = {*os.environ["PGHERD_TEST_MAJORS"].split(), *previews}
    # On ARM, these have no pinned build that could replace a missing package.
    optional = {"12", "13"} if (postgres_root / "usr/lib/aarch64-linux-gnu").exists() else set()
    assert desired - optional <= set(majors(postgres_root)) <= desired


def test_a_release_has_the_latest_minor_versions(server: Container) -> None:
    """A newer server fails too, because its release notes must first be compared with our code."""
    if "PGHERD_TEST_MAJORS" not in os.environ:
        pytest.skip("only a release must be up to date")
    version = ServerVersion.from_number(int(sql(server, "SHOW server_version_num")))
    if str(version.major) in NOTHING_PROMISED:
        pytest.skip("a preview, or a version that may come from its pinned build")
    assert version == version.latest, "build with NO_CACHE=1, or update src/pgjobs/server_versions.py"


def test_the_summary_has_the_running_version(server: Container, postgres_root: Path) -> None:
    version = sql(server, "SHOW server_version").split()[0]
    assert f"PostgreSQL {version} is " in (postgres_root / "usr/share/pgherd/servers.txt").read_text()


def test_earlier_names_of_time_zones_work(server: Container) -> None:
    assert sql(server, "SET timezone = 'US/Eastern'", "SHOW timezone") == "US/Eastern"


def test_every_extension_that_is_offered_can_be_created(server: Container) -> None:
    """Each is created in its own session and transaction, with its dependencies."""
    names = ask(server, "SELECT name FROM pg_available_extensions WHERE installed_version IS NULL ORDER BY 1")
    refused = {name: why for name in names if (why := refusal(server, name)) and not NOBODYS.fullmatch(name)}
    only_preloaded = [name for name, why in refused.items() if "shared_preload_libraries" in why]
    refused = {name: why for name, why in refused.items() if name not in only_preloaded}
    if only_preloaded:
        with preloading(server, *only_preloaded):
            refused |= {name: why for name in only_preloaded if (why := refusal(server, name, "-h", "/tmp"))}
    assert not refused


@pytest.mark.long
def test_each_extension_survives_a_dump_in_the_way_that_the_dump_names(server: Container) -> None:
    """Those without data of their own share one database. No way to load them may need the superuser's psql."""
    offered = ask(server, "SELECT name FROM pg_available_extensions WHERE installed_version IS NULL ORDER BY 1")
    names = [name for name in offered if not NOBODYS.fullmatch(name) and not refusal(server, name)]
    plain = [name for name in names if name not in round_trips.WITH_DATA]
    assert not round_trips.follow_the_dump(server, plain).for_superuser
    for name in sorted(round_trips.WITH_DATA.keys() & names):
        round_trips.follow_the_dump(server, [name], *round_trips.WITH_DATA[name])


@pytest.mark.long
def test_the_jobs_of_pg_cron_survive_a_dump(server: Container) -> None:
    if not ask(server, "SELECT 1 FROM pg_extension WHERE extname = 'pg_cron'"):
        pytest.skip("no pg_cron for this version")
    round_trips.reload_jobs(server)


def refusal(container: Container, name: str, *where: str) -> str:
    """Return why the extension cannot be created, or "" if it can."""
    words = [word for one in ("BEGIN", f'CREATE EXTENSION "{name}" CASCADE', "ROLLBACK") for word in ("-c", one)]
    try:
        container.exec("psql", *where, "-XAtq", "-v", "ON_ERROR_STOP=1", *words)
    except subprocess.CalledProcessError as error:
        return str(error.stderr)
    return ""


@contextlib.contextmanager
def preloading(container: Container, *libraries: str) -> Iterator[None]:
    """A second server in the container, its socket in /tmp, with these libraries that the contract does not preload."""
    programs = sql(container, "SELECT setting FROM pg_config WHERE name = 'BINDIR'")
    data = "/tmp/second"
    settings = f"-h '' -k /tmp -c wal_level=logical -c shared_preload_libraries={','.join(libraries)}"
    container.exec(f"{programs}/initdb", "-D", data, "-U", "postgres")
    container.exec(f"{programs}/pg_ctl", "-D", data, "-l", f"{data}/log", "-w", "-o", settings, "start")
    try:
        yield
    finally:
        container.exec(f"{programs}/pg_ctl", "-D", data, "-m", "immediate", "stop")
        container.exec("rm", "-r", data)


@pytest.mark.parametrize(("extension", "plugin"), OUTPUT_PLUGINS.items())
def test_a_slot_can_use_each_output_plugin(server: Container, postgres_root: Path, extension: str, plugin: str) -> None:
    major = sql(server, "SHOW server_version_num")[:2]
    if extension in json.loads((postgres_root / "usr/share/pgherd/postgresql.json").read_text())[major]["lacks"]:
        pytest.skip(f"no {extension} for this version")
    # Patroni would drop a slot that is not temporary.
    create = f"SELECT slot_name FROM pg_create_logical_replication_slot('{plugin}', '{plugin}', true)"
    if extension == "pglogical":
        # It must be preloaded, and decodes only for a subscriber. The second server gets the pod's list.
        allow = sql(server, COPY_PLUGIN_LIST)
        with preloading(server, extension):
            assert server.exec("psql", "-h", "/tmp", "-XAtq", "-c", allow, "-c", create) == plugin
        return
    write = f"CREATE TABLE for_{plugin} AS SELECT 'a decoded row' AS words"
    read = f"SELECT encode(data, 'escape') FROM pg_logical_slot_get_binary_changes('{plugin}', NULL, NULL)"
    assert "a decoded row" in sql(server, create, write, read)


def test_the_libraries_of_the_contract_are_preloaded_if_installed(server: Container, postgres_root: Path) -> None:
    major = sql(server, "SHOW server_version_num")[:2]
    lacks = json.loads((postgres_root / "usr/share/pgherd/postgresql.json").read_text())[major]["lacks"]
    desired = ("bg_mon", "pg_stat_statements", "pgextwlist", "pg_auth_mon", "set_user")
    desired += ("timescaledb", "pg_cron", "pg_stat_kcache")
    assert sql(server, "SHOW shared_preload_libraries") == ",".join(name for name in desired if name not in lacks)
    created = {"pg_stat_statements", "pg_stat_kcache", "set_user", "pg_cron", "file_fdw"} - set(lacks)
    there = ask(server, "SELECT extname FROM pg_extension")
    assert created <= set(there)
    if "set_user" not in lacks:
        assert sql(server, "SELECT has_function_privilege('admin', 'public.set_user(text)', 'EXECUTE')") == "t"


@pytest.fixture
def owner(server: Container) -> Iterator[str]:
    """Create a database with its own owner of the same name."""
    may_lack = sql(server, "SHOW server_version_num")[:2] in NOTHING_PROMISED
    if may_lack and "pgextwlist" not in sql(server, "SHOW shared_preload_libraries"):
        pytest.skip("pgextwlist is not packaged for this version")
    sql(server, "CREATE ROLE owner LOGIN", "CREATE DATABASE owner OWNER owner")
    yield "owner"
    end = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = 'owner'"
    sql(server, end, "DROP DATABASE owner", "DROP ROLE owner")


def as_owner(container: Container, owner: str, *statements: str) -> str:
    words = [word for one in statements for word in ("-c", one)]
    return container.exec("psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-U", owner, "-d", owner, *words)


def test_an_owner_can_create_whitelisted_extensions(server: Container, owner: str) -> None:
    """Neither extension is trusted, and only the first is in the list of pgextwlist."""
    as_owner(server, owner, "CREATE EXTENSION postgres_fdw")
    assert sql(server, "SELECT rolsuper FROM pg_roles WHERE rolname = 'owner'") == "f"
    with pytest.raises(subprocess.CalledProcessError) as refused:
        as_owner(server, owner, "CREATE EXTENSION dblink")
    assert "dblink" in refused.value.stderr


def test_scripts_that_run_after_an_extension(server: Container, owner: str) -> None:
    if lacking := {"pgq", "pg_partman"} - set(ask(server, "SELECT name FROM pg_available_extensions")):
        pytest.skip(f"no package of {', '.join(lacking)} for this version")
    as_owner(server, owner, "CREATE EXTENSION pgq", "CREATE EXTENSION postgres_fdw", "CREATE EXTENSION pg_partman")
    query = "SELECT has_foreign_data_wrapper_privilege('admin', 'postgres_fdw', 'USAGE')"
    assert server.exec("psql", "-XAtq", "-d", owner, "-c", query) == "t"
    admin = (
        "SELECT string_agg(roleid::regrole::text, ',' ORDER BY roleid::regrole::text) FROM pg_auth_members"
        " WHERE member = 'admin'::regrole AND admin_option AND roleid::regrole::text ~ '^(pgq_|part_man)'"
    )
    assert sql(server, admin) == "part_man,pgq_admin,pgq_reader,pgq_writer"
    query = "SELECT has_table_privilege('part_man', 'part_config', 'INSERT')"
    assert server.exec("psql", "-XAtq", "-d", owner, "-c", query) == "t"


def test_a_job_runs(server: Container, postgres_root: Path) -> None:
    """pg_cron runs jobs through a connection from inside the server."""
    version = sql(server, "SELECT extversion FROM pg_extension WHERE extname = 'pg_cron'")
    parts = re.match(r"(\d+)\.(\d+)", version)  # a suffix is allowed: 1.4-1
    if parts is None or tuple(map(int, parts.groups())) < (1, 5):
        pytest.skip("no pg_cron that knows seconds")
    sql(server, "CREATE TABLE worked (at timestamptz)")
    sql(server, "SELECT cron.schedule_in_database('1 seconds', 'postgres', 'INSERT INTO worked VALUES (now())')")
    server.wait("the job ran", lambda: sql(server, "SELECT count(*) > 0 FROM worked") == "t")
    sql(server, "SELECT cron.unschedule(jobid) FROM cron.job")


def test_the_documentation_matches_the_image(postgres_root: Path) -> None:
    """Builds from packages have the promised extensions. For wheels, the table marks exactly those that they have."""
    held = json.loads((postgres_root / "usr/share/pgherd/postgresql.json").read_text())
    section = (ROOT / "docs/images.md").read_text().partition("## Extensions")[2].partition("\n## ")[0]
    origins = json.loads((postgres_root / "usr/share/pgherd/server-origins.json").read_text())["servers"]
    pinned = {major for major, origin in origins.items() if origin == "wheels"}
    promised = set(re.findall(r"`(\w+)`", section.strip().partition("\n\n")[0].partition(":")[2].partition(".")[0]))
    assert {"postgis", "vector"} <= promised
    for major in held.keys() - pinned - NOTHING_PROMISED:
        assert promised <= held[major]["extensions"].keys(), major
        assert "ICU" not in held[major]["built without"], major
    lines = [line for line in section.splitlines() if line.startswith("|")]
    _, _, *rows = [[cell.strip() for cell in line.strip("|").split("|")] for line in lines]
    versions = {name.strip("`"): row[1].split(", ") for row in rows for name in row[0].split(", ")}
    for major in pinned:
        assert {name for name in versions if major not in versions[name]} == set(held[major]["lacks"]), major
