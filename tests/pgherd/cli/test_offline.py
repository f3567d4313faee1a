"""Commands that need no cluster: render, validate, explain, schema, config."""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import Any

import pytest
import yaml
from typer.testing import CliRunner, Result

from pgherd.api.configuration.compat import displayed
from pgherd.api.configuration.options import all_options
from pgherd.cli.application import app
from pgherd.client.manifests.files import postgresqls
from pgherd.client.settings import of_file
from pgherd.errors import PgherdError
from tests.pgherd.cli.servers import ROOT, pgherd

MINIMAL = ROOT / "examples/minimal.yaml"
# A field that is not implemented yet is reported with its line.
EXAMPLES = ROOT / "docs/reference/examples"
CONFIGURATION = """\
apiVersion: acid.zalan.do/v1
kind: OperatorConfiguration
metadata:
  name: settings
  namespace: herd
configuration:
  docker_image: example.org/postgres:1
  kubernetes:
    pod_role_label: part
    pod_environment_secret: variables
"""
CONFIG_MAP = """\
apiVersion: v1
kind: ConfigMap
metadata:
  name: settings
data:
  docker_image: example.org/postgres:1
  pod_role_label: part
  enable_master_load_balancer: "false"
"""


@pytest.fixture(autouse=True)
def _nowhere(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """Make every API server unreachable, regardless of this machine's configuration."""
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "none"))
    monkeypatch.setenv("PGHERD_HOME", str(tmp_path / "nowhere"))


def call(*words: str | Path, stdin: str = "") -> Result:
    return CliRunner().invoke(app, [str(word) for word in words], input=stdin)


def done(*words: str | Path, stdin: str = "") -> str:
    result = call(*words, stdin=stdin)
    assert result.exit_code == 0, (result.output, result.exception)
    return result.stdout


def rendered(*words: str | Path, stdin: str = "") -> dict[str, Any]:
    found = list(yaml.safe_load_all(done("render", *words, stdin=stdin)))
    return {f"{one['kind']}/{one['metadata']['name']}": one for one in found}


def test_render_gives_all_children_in_the_order_of_creation() -> None:
    name = "acid-minimal-cluster"
    secret = f"Secret/{{}}.{name}.credentials.postgresql.acid.zalan.do"
    assert list(rendered("-f", MINIMAL)) == [
        "ServiceAccount/postgres-pod",
        "RoleBinding/postgres-pod",
        f"Service/{name}",
        f"Service/{name}-repl",
        *(secret.format(role) for role in ("postgres", "standby", "foo-user", "zalando")),
        f"PodDisruptionBudget/postgres-{name}-pdb",
        f"PodDisruptionBudget/postgres-{name}-critical-op-pdb",
        f"StatefulSet/{name}",
    ]


def test_render_shows_no_password_and_its_secrets_cannot_be_applied() -> None:
    pooled = MINIMAL.read_text() + "  enableConnectionPooler: true\n"
    secrets = [one for one in rendered("-f", "-", stdin=pooled).values() if one["kind"] == "Secret"]
    passwords = {value for one in secrets for key, value in one["data"].items() if key != "username"}
    assert passwords == {"<password>", "<userlist.txt>"}


@pytest.mark.parametrize("text", [CONFIGURATION, CONFIG_MAP], ids=["crd", "configmap"])
def test_render_takes_the_configuration_in_both_forms(tmp_path: Path, text: str) -> None:
    (tmp_path / "operator.yaml").write_text(text)
    statefulset = rendered("-f", MINIMAL, "--config", tmp_path / "operator.yaml")["StatefulSet/acid-minimal-cluster"]
    container = statefulset["spec"]["template"]["spec"]["containers"][0]
    assert container["image"] == "example.org/postgres:1"
    [label] = [one["value"] for one in container["env"] if one["name"] == "KUBERNETES_ROLE_LABEL"]
    assert label == "part"


def test_render_marks_values_that_need_a_cluster(tmp_path: Path) -> None:
    (tmp_path / "operator.yaml").write_text(CONFIGURATION)
    told = call("render", "-f", MINIMAL, "--config", tmp_path / "operator.yaml").stderr
    assert "variables of Secret variables (pod_environment_secret) cannot be read offline" in told


def test_render_prints_nothing_for_a_manifest_with_faults(tmp_path: Path) -> None:
    file = tmp_path / "a.yaml"
    file.write_text(MINIMAL.read_text().replace('version: "18"', 'version: "9"'))
    result = call("render", "-f", file)
    assert result.stdout == ""
    assert f"{file}:21: spec.postgresql.version" in result.stderr
    assert isinstance(result.exception, PgherdError)


def test_every_annotated_example_is_valid() -> None:
    report = json.loads(done("validate", "-f", EXAMPLES, "-o", "json"))
    assert (report["checked"], report["errors"]) == (4, 0), report
    assert report["configuration"].endswith("operatorconfiguration.yaml"), "the only one beside the manifests counts"


@pytest.mark.parametrize("name", ["pooler", "complete"])
def test_examples_have_no_faults(name: str) -> None:
    report = json.loads(done("validate", "-f", ROOT / f"examples/{name}.yaml", "-o", "json"))
    assert (report["checked"], report["findings"]) == (1, [])


def test_validate_names_file_line_and_severity_of_everything(tmp_path: Path) -> None:
    (tmp_path / "sub").mkdir()
    first = MINIMAL.read_text()
    second = (
        MINIMAL.read_text()
        .replace("numberOfInstances: 2", "numberOfInstances: two")
        .replace("  teamId", "  teemId: x\n  teamId")
    )
    (tmp_path / "sub/clusters.yaml").write_text(f"{first}---\n{second}")
    (tmp_path / "teams.yml").write_text(
        "apiVersion: acid.zalan.do/v1\nkind: PostgresTeam\nmetadata:\n  name: a\nspec:\n  additionalMembers: 7\n"
    )
    (tmp_path / "other.yaml").write_text("apiVersion: v1\nkind: Service\nmetadata: {name: a}\n")
    (tmp_path / "settings.yaml").write_text(CONFIG_MAP.replace('"false"', '"perhaps"') + "  dokker_image: a\n")
    (tmp_path / "broken.yaml").write_text("a: [\n")
    (tmp_path / ".hidden.yaml").write_text("a: [\n")
    result = call("validate", "-f", tmp_path, "-o", "json")
    assert result.exit_code == 1
    report = json.loads(result.stdout)
    start = len(first.splitlines()) + 1
    lines = second.splitlines()
    at = {
        key: start + 1 + next(i for i, line in enumerate(lines) if key in line)
        for key in ("numberOfInstances: two", "teemId")
    }
    found = {
        (Path(one["file"]).name, one["line"], one["severity"], one["path"]): one["fix"] for one in report["findings"]
    }
    desired = {
        ("broken.yaml", 2, "error", "line 2, column 1"),
        ("clusters.yaml", at["numberOfInstances: two"], "error", "spec.numberOfInstances"),
        ("clusters.yaml", at["teemId"], "warning", "spec.teemId"),
        ("teams.yml", 6, "error", "spec.additionalMembers"),
        ("settings.yaml", 8, "error", "data.enable_master_load_balancer"),
    }
    assert set(found) == desired
    assert found["clusters.yaml", at["teemId"], "warning", "spec.teemId"] == "did you mean teamId?"
    assert (report["valid"], report["checked"], report["passedOver"]) == (False, 4, 1)


def test_validate_exits_with_0_for_warnings_unless_it_is_strict() -> None:
    old = MINIMAL.read_text().replace('version: "18"', 'version: "12"')
    assert call("validate", "-f", "-", stdin=old).exit_code == 0
    strict = call("validate", "-f", "-", "--strict", stdin=old)
    assert strict.exit_code == 1
    assert "standard input:21: warning: spec.postgresql.version: is past its end of life" in strict.stdout


def test_validate_uses_the_operator_configuration(tmp_path: Path) -> None:
    (tmp_path / "operator.yaml").write_text(
        CONFIGURATION.replace("configuration:\n", "configuration:\n  enable_team_id_clustername_prefix: true\n")
    )
    (tmp_path / "a.yaml").write_text(MINIMAL.read_text().replace("name: acid-minimal-cluster", "name: minimal", 1))
    result = call("validate", "-f", tmp_path)
    assert result.exit_code == 1
    assert "metadata.name: does not begin with the team" in result.stdout


@pytest.mark.parametrize(
    ("name", "column"), [("{{ .Values.name }}", ", column 9"), ('"{{ .Values.name }}"', "")], ids=["bare", "quoted"]
)
def test_validate_recognizes_a_helm_template(tmp_path: Path, name: str, column: str) -> None:
    """Unquoted it is invalid YAML, and quoted it is an invalid name. Both get the same message."""
    file = tmp_path / "cluster.yaml"
    file.write_text(f"apiVersion: acid.zalan.do/v1\nkind: postgresql\nmetadata:\n  name: {name}\nspec: {{}}\n")
    result = call("validate", "-f", file)
    assert result.exit_code == 1
    place = f"line 4{column}" if column else "metadata.name"
    assert f"cluster.yaml:4: error: {place}: is a Helm template, not a manifest" in result.stdout
    assert "is not YAML" not in result.stdout
    assert "is not a valid object name" not in result.stdout


@pytest.mark.parametrize(
    ("key", "value"),
    [("podPriorityClassName", "{{ .Values.priority }}"), ("schedulerName", '{{ include "shop.scheduler" . }}')],
)
def test_validate_finds_a_quoted_expression_in_a_valid_manifest(key: str, value: str) -> None:
    text = MINIMAL.read_text().replace("  numberOfInstances", f"  {key}: '{value}'\n  numberOfInstances")
    result = call("validate", "-f", "-", stdin=text)
    assert result.exit_code == 1
    assert f"standard input:10: error: spec.{key}: is a Helm template, not a manifest" in result.stdout
    agent = "  podAnnotations:\n    vault.hashicorp.com/agent-inject-template-a: '{{ .Data.password }}'\n"
    assert call("validate", "-f", "-", stdin=MINIMAL.read_text() + agent).exit_code == 0


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        ("kind: postgresql", "kind: PostgreSql", "kind: does not exist in acid.zalan.do (is PostgreSql); write postgr"),
        ("kind: postgresql", "kind: Postgres", "kind: does not exist in acid.zalan.do (is Postgres); write postgresql"),
        ("acid.zalan.do/v1", "v1", "apiVersion: is not the version of postgresql (is v1); write acid.zalan.do/v1"),
        ("acid.zalan.do/v1", "acid.zalan.do/v2", "apiVersion: is not the version of postgresql (is acid.zalan.do/v2)"),
    ],
)
def test_a_misspelled_kind_is_an_error(tmp_path: Path, old: str, new: str, said: str) -> None:
    """This also holds next to a valid file, where it could count as an object of another kind."""
    (tmp_path / "a.yaml").write_text(MINIMAL.read_text())
    (tmp_path / "b.yaml").write_text(MINIMAL.read_text().replace(old, new))
    for path in (tmp_path, tmp_path / "b.yaml"):
        result = call("validate", "-f", path)
        assert result.exit_code == 1
        assert f"error: {said}" in result.stdout
        assert "of other kinds" not in result.stdout
    with pytest.raises(PgherdError, match=r"b\.yaml:\d+: (kind|apiVersion): "):
        postgresqls([str(tmp_path)])


def test_labels_and_annotations_that_an_api_server_refuses_are_errors() -> None:
    labels = "metadata:\n  labels: {team: ferry crew, 'a b': c, ok: ''}\n  annotations: {'a b': c, d: 'e f'}\n"
    text = MINIMAL.read_text().replace("metadata:\n", labels, 1) + "  serviceAnnotations: {'x y': z}\n"
    text = text.replace("teamId: acid", "teamId: ferry crew")
    report = json.loads(call("validate", "-f", "-", "-o", "json", stdin=text).stdout)
    assert [one["path"] for one in report["findings"]] == [
        "spec.teamId",
        "metadata.labels.team",
        'metadata.labels["a b"]',
        'metadata.annotations["a b"]',
        'spec.serviceAnnotations["x y"]',
    ]


@pytest.mark.parametrize(
    ("spec", "config", "code"),
    [
        ("  databases: {lounge+seats: zalando}\n", "", 1),
        ("  databases: {lounge: zalndo}\n", "", 1),
        ("  databases: {lounge: robot}\n", "", 0),
        ("  databases: {lounge: robot}\n", CONFIGURATION, 1),
        ("  databases: {lounge: robot}\n", CONFIGURATION + "    infrastructure_roles_secret_name: roles\n", 0),
        ("  preparedDatabases: {lounge+seats: {}}\n", "", 1),
        ("  sidecars: [{name: a, image: b}, {name: a, image: c}]\n", "", 1),
        ("  patroni: {slots: {A-b: {type: physical}}}\n", "", 1),
    ],
)
def test_a_cluster_that_would_not_be_created_is_an_error(tmp_path: Path, spec: str, config: str, code: int) -> None:
    """Only the cluster knows its infrastructure roles: a database of an unknown owner is an error if there are none."""
    lines = MINIMAL.read_text().splitlines(keepends=True)
    start = lines.index("  databases:\n")
    (tmp_path / "a.yaml").write_text("".join([*lines[:start], *lines[start + 2 :]]) + spec)
    if config:
        (tmp_path / "operator.yaml").write_text(config)
    result = call("validate", "-f", tmp_path)
    assert result.exit_code == code, result.stdout


def test_an_option_of_an_early_release_has_its_successor_or_no_suggestion() -> None:
    options = ("pooler_image", "pod_label_name", "dns_name_format", "node_eol_label", "dokker_image")
    known = '  cluster_labels: a:b\n  api_port: "8080"\n  workers: "4"\n'
    text = CONFIG_MAP + known + "".join(f"  {option}: a\n" for option in options)
    report = json.loads(call("validate", "-f", "-", "-o", "json", stdin=text).stdout)
    assert {one["path"]: one["fix"] for one in report["findings"]} == {
        "data.pooler_image": "did you mean connection_pooler_image?",
        "data.pod_label_name": "remove it",
        "data.dns_name_format": "write master_dns_name_format",
        "data.node_eol_label": "remove it",
        "data.dokker_image": "did you mean docker_image?",
    }


def test_validate_reads_lists_with_the_lines_of_their_items(tmp_path: Path) -> None:
    item = MINIMAL.read_text().replace("size: 1Gi", "size: lots")
    body = "".join(f"  {line}\n" if line else "\n" for line in item.splitlines())
    place = 4 + next(i for i, line in enumerate(item.splitlines()) if "lots" in line)
    text = "apiVersion: v1\nkind: List\nitems:\n" + body.replace("  apiVersion", "- apiVersion", 1)
    (tmp_path / "list.yaml").write_text(text)
    result = call("validate", "-f", tmp_path / "list.yaml")
    assert f"list.yaml:{place}: error: spec.volume.size" in result.stdout


def test_validate_of_nothing_is_an_error(tmp_path: Path) -> None:
    assert isinstance(call("validate", "-f", tmp_path).exception, PgherdError)
    assert isinstance(call("validate", "-f", tmp_path / "missing.yaml").exception, PgherdError)


@pytest.mark.long
@pytest.mark.parametrize("locale", [{"LC_ALL": "C"}, {"PYTHONIOENCODING": "latin-1"}])
async def test_names_are_printed_in_any_locale(tmp_path: Path, locale: dict[str, str]) -> None:
    """Python uses UTF-8 for such a locale, unless these variables switch that off."""
    environment = {**os.environ, "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0", **locale}
    file = tmp_path / "a.yaml"
    file.write_text(MINIMAL.read_text().replace("acid-minimal-cluster", "acid-é→"), encoding="utf-8")
    ended = await pgherd("validate", "-f", str(file), environment=environment)
    assert (ended.code, ended.err) == (1, "")
    assert "acid-é→" in ended.out
    ended = await pgherd("validate", "-f", str(file), "-o", "yaml", environment=environment)
    assert "acid-é→" in yaml.safe_load(ended.out)["findings"][0]["value"]
    ended = await pgherd("render", "-f", str(file), environment=environment)
    assert ended.code == 1
    assert "acid-é→" in ended.err


def test_explain_shows_type_default_and_cost(tmp_path: Path) -> None:
    told = done("explain", "postgresql.spec.patroni.ttl")
    for part in ("integer", "the image's default, 30 seconds", "reload: the servers read it again"):
        assert part in told
    (tmp_path / "operator.yaml").write_text(CONFIGURATION)
    found = json.loads(done("explain", "pod_role_label", "--config", tmp_path / "operator.yaml", "-o", "json"))
    assert (found["default"], found["origin"], found["cost"].split(":")[0]) == (
        *("part", "given"),
        "refused while a cluster has several pods",
    )
    with pytest.raises(PgherdError, match="did you mean ttl"):
        raise call("explain", "pg.spec.patroni.tttl").exception or AssertionError


@pytest.mark.parametrize("kind", ["postgresql", "OperatorConfiguration", "pgteam"])
def test_schema_is_the_published_one(kind: str) -> None:
    name = {"pgteam": "postgresteam"}.get(kind, kind.lower())
    published = json.loads((ROOT / f"docs/reference/schemas/{name}.json").read_text())
    assert json.loads(done("schema", kind)) == published


def test_config_show_has_every_option_with_its_origin_and_no_credential(tmp_path: Path) -> None:
    file = tmp_path / "operator.yaml"
    file.write_text(CONFIGURATION + "  logical_backup:\n    logical_backup_s3_secret_access_key: topsecret\n")
    told = done("config", "show", "--config", file, "-o", "json")
    options = json.loads(told)["options"]
    assert set(options) == set(all_options())
    assert options["kubernetes.pod_role_label"] == {"value": "part", "origin": "given"}
    assert options["kubernetes.cluster_domain"]["origin"] == "default of the CRD"
    assert options["patroni.enable_patroni_failsafe_mode"]["origin"] == "built-in default"
    assert options["logical_backup.logical_backup_s3_secret_access_key"]["value"] == "<redacted>"
    given = done("config", "show", "--config", file, "--given")
    assert "topsecret" not in told + given
    assert "kubernetes.pod_role_label" in given
    assert "workers" not in given


@pytest.mark.parametrize("text", [CONFIGURATION, CONFIG_MAP], ids=["crd", "configmap"])
def test_config_convert_keeps_every_value(tmp_path: Path, text: str) -> None:
    file = tmp_path / "operator.yaml"
    file.write_text(text)
    (tmp_path / "other.yaml").write_text(done("config", "convert", "--config", file))
    before, after = of_file(str(file)), of_file(str(tmp_path / "other.yaml"))
    assert {(before.obj or {})["kind"], (after.obj or {})["kind"]} == {"OperatorConfiguration", "ConfigMap"}
    assert {path: displayed(after.config, path) for path in all_options()} == {
        path: displayed(before.config, path) for path in all_options()
    }


def test_config_convert_reports_lost_values(tmp_path: Path) -> None:
    file = tmp_path / "operator.yaml"
    file.write_text(CONFIGURATION + "    liveness_probe:\n      periodSeconds: 7\n")
    result = call("config", "convert", "--config", file)
    assert isinstance(result.exception, PgherdError)
    assert result.stdout == ""
    assert "loss: kubernetes.liveness_probe" in result.stderr
    assert "kind: ConfigMap" in done("config", "convert", "--config", file, "--anyway")


def test_a_configuration_with_faults_is_refused_with_all_of_them_and_their_lines(tmp_path: Path) -> None:
    file = tmp_path / "operator.yaml"
    file.write_text(CONFIGURATION.replace("pod_role_label: part", "pod_role_label: 7") + "  workers: none\n")
    with pytest.raises(PgherdError) as told:
        of_file(str(file))
    assert f"{file}:9: configuration.kubernetes.pod_role_label: must be a string" in str(told.value)
    assert f"{file}:11: configuration.workers: must be a whole number" in str(told.value)


def test_validate_has_no_note_for_log_shipping() -> None:
    data = CONFIG_MAP + '  log_s3_bucket: "logs"\n'
    result = call("validate", "-f", "-", "--strict", stdin=data)
    assert "log_s3_bucket" not in result.stdout
    assert result.exit_code == 0, result.stdout
