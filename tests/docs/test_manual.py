"""The manual's links, paths, commands and examples work."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import psycopg
import pytest
import yaml
from typer.main import get_command
from typer.testing import CliRunner

from pgherd.cli.application import app
from pgherd.desired.databases.uri_variants import VARIANTS
from pgherd.desired.names import certificate_secret
from tests.docs.blocks import Block
from tests.docs.pages import ROOT, examples, tokens
from tests.pgherd.desired.schemas import KUBERNETES_VERSIONS, schema_errors
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, running_server


def code(pattern: str) -> list[tuple[str, Any]]:
    """Return the page and the groups of each match in code spans and blocks, ignoring comments."""
    found = [
        (page, match)
        for page, token in tokens("fence", "code_inline")
        for match in re.findall(pattern, re.sub(r" # .*", "", token.content), re.MULTILINE)
    ]
    assert found, pattern
    return found


def anchors(page: Path) -> set[str]:
    headings = re.findall(r"^#+ (.+)", page.read_text(), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-") for heading in headings}


def pgherd(*arguments: str, stdin: str) -> str:
    result = CliRunner().invoke(app, arguments, input=stdin)
    assert result.exit_code == 0, (stdin, result.output, result.exception)
    return result.stdout


def test_links_lead_to_files_and_headings() -> None:
    broken = []
    for page, token in tokens("link_open", "image"):
        link = str(token.attrs.get("href") or token.attrs["src"])
        path, _, anchor = link.partition("#")
        target = (ROOT / page).parent / path if path else ROOT / page
        if "://" not in link and (not target.exists() or (anchor and anchor not in anchors(target))):
            broken.append((page, link))
    assert broken == []


def test_named_paths_exist() -> None:
    paths = code(r"(?<![\w/.])(?:src|tests|hack|examples|charts|images|manifests)/[\w./-]*")
    assert [(page, path) for page, path in paths if not (ROOT / path).exists()] == []


def test_the_architecture_names_exactly_the_existing_packages() -> None:
    named = set(re.findall(r"`pgherd\.(\w+)`", (ROOT / "docs/develop/architecture.md").read_text()))
    assert named == {init.parent.name for init in ROOT.glob("src/pgherd/*/__init__.py")}


def test_make_targets_exist() -> None:
    targets = set(re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    assert [(page, line) for page, line in code(r"^make ([a-z -]+)") if not set(line.split()) <= targets] == []


def test_commands_and_their_options_exist() -> None:
    root: Any = get_command(app)
    for page, line in code(r"(?:^|\$ |\$\(|\| )pgherd ([a-z][^|)\n]*)"):
        command, words = root, line.partition(" -- ")[0].split()
        while hasattr(command, "commands"):
            command = command.commands.get(words.pop(0))
            assert command, f"{page}: pgherd {line}"
            assert not command.hidden, f"{page}: pgherd {line}"
        known = {name for option in (*root.params, *command.params) for name in (*option.opts, *option.secondary_opts)}
        if command.name != "psql":  # passes its options on to psql
            assert {word for word in words if re.match(r"--?\w", word)} <= known, f"{page}: pgherd {line}"


def test_manifests_are_valid() -> None:
    """An example that shows only a part of ``spec`` is merged into a cluster with the database ``shop``."""
    documents = [yaml.safe_load(text) for _, text in examples("yaml")]
    cluster = next(one for one in documents if "kind" in one and "preparedDatabases" in one.get("spec", ()))
    for document in documents:
        if "spec" not in document or document.get("kind") in ("Deployment", "Kustomization", "PostgresOperation"):
            continue
        merged = cluster | {"metadata": {"name": "acid-example"}, "spec": cluster["spec"] | document["spec"]}
        pgherd("validate", "-f", "-", stdin=yaml.safe_dump(document if "kind" in document else merged))


def test_operator_options_are_valid() -> None:
    found = [yaml.safe_load(text)["configuration"] for _, text in examples("yaml") if "configuration:" in text]
    assert any(found), "the manual has no example with operator options"
    document = {"apiVersion": "acid.zalan.do/v1", "kind": "OperatorConfiguration", "metadata": {"name": "pgherd"}}
    for options in filter(None, found):
        pgherd("validate", "-f", "-", stdin=yaml.safe_dump(document | {"configuration": options}))


def test_the_application_uses_the_secrets_of_its_cluster() -> None:
    manifest, application, *_ = (text for page, text in examples("yaml") if page == "docs/connect.md")
    rendered = yaml.safe_load_all(pgherd("render", "-f", "-", stdin=manifest))
    children = {(one["kind"], one["metadata"]["name"]): one for one in rendered}
    deployment = yaml.safe_load(application)
    assert schema_errors(deployment, KUBERNETES_VERSIONS[-1]) == []
    pod = deployment["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    reference = container["env"][0]["valueFrom"]["secretKeyRef"]
    assert ("Secret", reference["name"]) in children
    authority = pod["volumes"][0]["secret"]
    assert authority["secretName"] == certificate_secret(yaml.safe_load(manifest)["metadata"]["name"])
    file = f"{container['volumeMounts'][0]['mountPath']}/{authority['items'][0]['path']}"
    assert f"sslrootcert={file}" in VARIANTS[reference["key"]].parameters


@pytest.mark.system
def test_queries_run() -> None:
    with (
        running_server(18, {"shared_preload_libraries": "pg_stat_statements"}) as server,
        psycopg.connect(
            host=server.host, port=server.port, user="postgres", password=SUPERUSER_PASSWORD.reveal()
        ) as connection,
    ):
        connection.execute("CREATE EXTENSION pg_stat_statements; CREATE SCHEMA data; CREATE TABLE data.orders ()")
        for page, query in examples("sql"):
            if not Block(page.removeprefix("docs/"), "sql", query).reason_not_to_run:
                assert connection.execute(query.encode()).set_result(-1).description, page
