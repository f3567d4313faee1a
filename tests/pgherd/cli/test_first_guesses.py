"""What a user types before reading the manual."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml
from typer.testing import CliRunner

from pgherd import __version__
from pgherd.cli.application import app, without_synonyms
from pgherd.cli.changes.plan_files import _manifests
from pgherd.cli.extras import install_command
from pgherd.cli.inspection.status import is_at_rest, shortened
from pgherd.cli.invocation import way_to_a_cluster
from pgherd.client.results.status import ClusterStatus, EventRow
from pgherd.errors import PgherdError
from pgherd.kube.resources import POSTGRESQLS
from tests.pgherd.cli.servers import ROOT, Server

EXAMPLE = (ROOT / "examples/minimal.yaml").read_text()


def test_the_version_is_also_an_option() -> None:
    ended = CliRunner().invoke(app, ["--version"])
    assert (ended.exit_code, ended.output) == (0, f"pgherd {__version__}\n")


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("help", "--help"),
        ("help local reset", "local reset --help"),
        ("help list", "get --help"),
        ("-n list --context=help ls -A", "-n list --context=help get -A"),
        ("status help", "status help"),
        ("-n", "-n"),
    ],
)
def test_words_of_other_tools_are_understood(typed: str, meant: str) -> None:
    assert without_synonyms(typed.split()) == meant.split()


@pytest.mark.system
async def test_the_only_cluster_needs_no_name(server: Server) -> None:
    async def create(name: str) -> None:
        manifest = yaml.safe_load(EXAMPLE) | {"metadata": {"name": name, "namespace": "default"}}
        await server.kube.create(POSTGRESQLS, manifest)

    await create("acid-a")
    assert (await server.pgherd("status")).out.startswith("postgresql default/acid-a\n")
    await create("acid-b")
    ambiguous = await server.pgherd("status")
    assert ambiguous.code == 64
    assert "acid-a, acid-b" in ambiguous.err


@pytest.mark.parametrize("command", ["delete", "restart", "failover", "restore", "hibernate"])
def test_a_change_always_needs_the_name(command: str) -> None:
    ended = CliRunner().invoke(app, [command])
    assert ended.exit_code == 64
    assert "Missing argument" in ended.output or "give either the name of a cluster" in ended.output


def test_a_preview_names_the_misspelt_field(tmp_path: Path) -> None:
    file = tmp_path / "cluster.yaml"
    file.write_text(EXAMPLE.replace("numberOfInstances", "numberOfInstance"))
    with pytest.raises(PgherdError, match=r"spec\.numberOfInstance: .*did you mean numberOfInstances"):
        _manifests([str(file)], "")


def test_a_stopped_local_setup_names_the_way_to_the_own_cluster(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    assert "KUBECONFIG" not in way_to_a_cluster()
    (tmp_path / ".kube").mkdir()
    (tmp_path / ".kube/config").touch()
    assert "export KUBECONFIG=~/.kube/config" in way_to_a_cluster()


def test_missing_packages_go_into_the_environment_of_pipx(tmp_path: Path) -> None:
    assert not install_command("console", tmp_path).startswith("pipx")
    (tmp_path / "pipx_metadata.json").touch()
    assert install_command("console", tmp_path) == f"pipx runpip {tmp_path.name} install 'pgherd[console]'"


def overview(*conditions: str) -> ClusterStatus:
    """Each condition is "TYPE STATUS REASON"."""
    return ClusterStatus(
        "default",
        "acid-shop",
        "Running",
        conditions=tuple(dict(zip(("type", "status", "reason"), one.split(), strict=True)) for one in conditions),
        events=tuple(EventRow(None, "Warning", reason, "") for reason in ("Failover", "NoBackup")),
    )


def test_a_short_status_hides_no_problem() -> None:
    serving = ("Ready True PrimaryUp", "Progressing False AsWanted")
    assert is_at_rest(overview(*serving, "Degraded False AsWanted"))
    assert not is_at_rest(overview(*serving, "Degraded Unknown Unknown"))
    short = shortened(overview("DiskSpace True Enough", "Archiving False NotArchived", "New True Other"))
    assert [condition["type"] for condition in short.conditions] == ["Archiving", "New"]
    assert [event.reason for event in short.events] == ["Failover"]
