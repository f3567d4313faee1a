"""Each command works with an image that has only Spilo's programs, or names the image that it needs.

The commands share one cluster, and run in order. ``docs/limits.md`` lists those that are refused.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from tests.pgherd.api.scripts import ROOT
from tests.support.permissions.namespace_user import Person, all_commands
from tests.support.platform.clusters import QUICK, Cluster
from tests.support.platform.zalando_fleet import NAME, zalandos_cluster

WITHOUT_PROGRAMS_OF_PODS = {
    "up", "down", "local status", "local reset", "run", "console", "version", "validate", "explain", "render", "schema",
    "crd", "config show", "config convert", "helm-values", "create", "login", "promote", "demote", "failover", "move",
}  # fmt: skip
"""These work offline, or need only Kubernetes, Patroni and psql. Other tests cover them."""
WORKING = {
    "get {name}": "Running",
    "status {name}": "streaming",
    "doctor --no-machine": "",
    "plan {name}": "",
    "apply -f {folder}/manifest.yaml --yes": "",
    "set {name} postgresql.parameters.work_mem=8MB --yes": "",
    "now {name} --yes": "",
    "wait {name}": "is rolled out",
    "psql {name} -c 'CREATE TABLE orders AS SELECT 42 AS id'": "SELECT 1",
    "password {name}": "",
    "connect {name} -U postgres -d shop --print host": "",
    "logs {name} --raw": "leader",
    "logs {name} --postgres": "LOG: starting PostgreSQL",
    "why {name}": "",
    "history {name}": "work_mem",
    "slow {name}": "",
    "sessions {name}": "STATEMENT",
    "advise {name}": "",
    "report {name} --file {folder}/report.tar.gz": "",
    "cancel {name} {pid} --yes": "",
    "terminate {name} {pid} --yes": "",
    "backup {name} --yes": "is complete",
    "backups {name}": "base_",
    "clone {name} --at latest --yes": "",
    "recover {name} -d postgres --table orders --yes": "",
    "delete {name}-look --yes": "",
    "restore {name} --at latest --as acid-copy --yes": "",
    "psql acid-copy -c 'TABLE orders'": "42",
    "delete acid-copy --yes": "",
    "upgrade {name} --to 18 --check": "no check-only mode",
    "reload {name} --yes": "",
    "pause {name} --yes": "",
    "resume {name} --yes": "",
    "rotate {name} app_reader --yes": "",
    "restart {name} {name}-1 --yes": "",
    "rebuild {name} {name}-1 --yes": "",
    "switchover {name} --yes": "",
    "scale {name} 1 --yes": "",
    "hibernate {name} --yes": "",
    "wake {name} --yes": "",
}
"""Command → part of its output."""
REFUSED = {
    "dump": "{name} -d shop -f {folder}/dump.sql",
    "load": "{name} -d app -f {folder}/change.sql --yes",
    "masking": "{name} -d shop",
    "migrate": "{name} -d app -f {folder}/change.sql",
    "rehearse": "{name} -d app -f {folder}/change.sql",
    "import": "{name} --from postgresql://postgres@{name}/shop --check",
    "export": "{name} --to postgresql://postgres@{name}/shop --check",
    "restore --in-place": "{name} --at latest --yes",
    "upgrade --strategy logical": "{name} --to 18 --check",
}
"""Command → its further arguments."""


@dataclass
class Terminal:
    cluster: Cluster
    person: Person
    folder: Path

    def run(self, line: str, code: int = 0) -> str:
        if "{pid}" not in line:
            words = shlex.split(line.format(name=NAME, folder=self.folder))
            return " ".join(self.person.spawn(*words, code=code).text.split())
        with self.cluster.connect() as session:
            session.pgconn.send_query(b"SELECT pg_sleep(600)")
            printed = self.run(line.replace("{pid}", str(session.info.backend_pid)))
            assert session.pgconn.get_result().error_message
            session.close()
        return printed


@pytest.fixture(scope="module")
def terminal(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Terminal]:
    folder = tmp_path_factory.mktemp("files")
    with zalandos_cluster() as (place, cluster):
        place.operator.start()
        cluster.wait_settled()
        cluster.change(patroni=QUICK)
        cluster.wait_settled()
        manifest = {key: cluster.resource[key] for key in ("apiVersion", "kind", "spec")}
        (folder / "manifest.yaml").write_text(yaml.safe_dump({**manifest, "metadata": {"name": NAME}}))
        (folder / "change.sql").write_text("CREATE TABLE migrated (id int);")
        yield Terminal(cluster, Person(place.kubeconfig, place.api.namespace), folder)


@pytest.mark.cluster
@pytest.mark.long
@pytest.mark.needs("nodes", "processes")
@pytest.mark.xdist_group("e2e-spilo-commands")
class TestOnKubernetes:
    @pytest.mark.parametrize("line", WORKING)
    def test_it_works(self, terminal: Terminal, line: str) -> None:
        assert WORKING[line] in terminal.run(line)
        if not line.startswith(("pause", "hibernate")):
            terminal.cluster.wait_settled()

    @pytest.mark.parametrize("command", REFUSED)
    def test_it_names_the_image(self, terminal: Terminal, command: str, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setenv("PGPASSWORD", terminal.cluster.password("postgres"))
        printed = terminal.run(f"{command} {REFUSED[command]}", code=2 if command == "rehearse" else 1)
        assert re.search("pgherd's (own )?image", printed), printed
        terminal.cluster.wait_settled()


def test_no_command_is_missing() -> None:
    commands = {command for command in all_commands() if not command.startswith("pg ")}
    assert commands - WITHOUT_PROGRAMS_OF_PODS == {line.split()[0] for line in (*WORKING, *REFUSED)}


def test_the_limits_list_the_refused_commands() -> None:
    limits = (ROOT / "docs/limits.md").read_text()
    listed = limits.partition("These commands fail, and ask for pgherd's image:")[2].partition("\n\n")[0]
    assert re.findall("`(.*?)`", listed) == list(REFUSED)
