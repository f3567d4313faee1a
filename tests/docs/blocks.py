"""The code blocks of the task pages, as steps that a reader takes. ``tests/system/manual`` runs them."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum, auto

import yaml

from tests.docs.pages import tokens

MARK = re.compile(r"^ *# (Needs .+)", re.MULTILINE)
"""A comment that tells the reader what a block needs beyond ``make up``."""
PART_OF_A_POD = "a part of a pod, which tests/docs/test_blocks.py validates"
NOT_RUN = {
    ("applications.md", "preparedDatabases"): "run by tests/system/e2e/applications",
    ("applications.md", "ALLOW_NOSSL"): "run by tests/system/e2e/applications",
    ("availability.md", "Still missing"): "tests/system/e2e/failover/test_replaced_data.py loses these volumes",
    ("connect.md", "new Pool"): "tests/support/clients/drivers/writer.js has these settings",
    ("console.md", "impersonate:"): "rendered by tests/system/chart/test_templates.py",
    ("clones.md", "secretKeyRef"): PART_OF_A_POD,
    ("debezium.md", "connector.class"): "run by tests/system/e2e/clients/test_frameworks.py",
    ("drivers.md", "secretKeyRef"): PART_OF_A_POD,
    ("gitops.md", "will undo"): "needs Argo CD; tests/pgherd/cli/test_manifest_edit.py imitates it",
    ("gitops.md", "name: undo-incident"): "needs an archive of that time",
    ("gitops.md", "has run before"): "tests/pgherd/plan/operations/test_run_once.py has the message",
    ("install.md", "python3 -m venv"): "hack/fresh installs the package",
    ("install.md", "pipx install"): "installs into the user's home",
    ("install.md", "kustomization.yaml"): "built by tests/system/chart/test_manifests.py",
    ("install.md", "# values.yaml\nimagePullSecrets"): "rendered by tests/system/chart/test_manifests.py",
    ("laptop.md", ""): "needs Docker, as the page says",
    ("minor-updates.md", "gist_trgm_ops"): "run by tests/pgherd_instance/test_minor_versions.py",
    ("monitoring.md", "scrape_configs"): "run by tests/system/e2e/alerts",
    ("monitoring.md", "inhibit_rules"): "run by tests/system/e2e/alerts",
    ("object-stores.md", '"Rules"'): "run by tests/pgarchive/test_bucket_rules.py",
    ("operations.md", "pgherd failover"): "run by tests/system/e2e/interruptions",
    ("platforms.md", "is held back"): "needs a webhook; tests/pgherd/plan/members/test_repetition.py has the message",
    ("runbooks/damaged-rows.md", "composite_type_mismatch"): "run by tests/pgherd_instance/test_minor_versions.py",
    ("runbooks/indexes-out-of-order.md", "TRUNCATE"): "needs old locales; the tests of the repair have these steps",
    ("schema-changes.md", "initContainers"): PART_OF_A_POD,
    ("updating.md", ""): "needs real Kubernetes with an earlier release",
}
"""(Page, text in a block) → the reason, if it does not concern the reader. An empty text selects the whole page."""

_COMMAND = r"(?:.*<<-?'?(?P<end>\w+)'?.*\n(?s:.*?)^(?P=end)$|(?:for|until|while) (?s:.*?)\bdone$|(?:.*\\\n)*.+)"
"""A command with a here-document, a loop, or a line with its continuations."""
_VARYING = re.compile(r"(?:\b[0-9a-f]{6,}\b|[0-9A-Fa-f]*\d[\dA-Fa-f.,]*)(?: ?(?:[mµ]?s|min|h|[KMG]iB|[kMG]?B)\b)?")
"""A number with its unit, or a generated ID."""


class Kind(Enum):
    COMMAND = auto()
    OUTPUT = auto()
    QUERY = auto()
    OBJECT = auto()
    SPEC = auto()
    CONFIGURATION = auto()


@dataclass(frozen=True)
class Step:
    kind: Kind
    text: str


@dataclass(frozen=True)
class Block:
    page: str
    language: str
    text: str

    @property
    def reason_not_to_run(self) -> str:
        listed = [reason for (page, text), reason in NOT_RUN.items() if page == self.page and text in self.text]
        return "; ".join(MARK.findall(self.text) + listed)

    @property
    def steps(self) -> list[Step]:
        """The steps in their order. Empty if it is unknown how to run such a block."""
        match self.language:
            case "sh":
                commands = re.finditer(rf"^(?!#){_COMMAND}", self.text, re.MULTILINE)
                return [Step(Kind.COMMAND, command[0]) for command in commands]
            case "console":
                return [step for step in _session(self.text) if step.text.strip()]
            case "text":
                return [Step(Kind.OUTPUT, self.text)]
            case "sql":
                return [Step(Kind.QUERY, self.text)]
            case "yaml":
                kinds = {"apiVersion": Kind.OBJECT, "spec": Kind.SPEC, "configuration": Kind.CONFIGURATION}
                kind = kinds.get(str(next(iter(yaml.safe_load(self.text)))))
                return [Step(kind, self.text)] if kind else []
        return []


def blocks(pages: str = r"docs/[^/]+") -> list[Block]:
    """Return the blocks of the pages whose path matches, by default of the task pages."""
    return [
        Block(page.removeprefix("docs/"), token.info, token.content)
        for page, token in tokens("fence")
        if re.fullmatch(pages, page)
    ]


def steps_of(page: str) -> list[Step]:
    return [step for block in blocks() if block.page == page and not block.reason_not_to_run for step in block.steps]


def missing_lines(printed: str, real: str) -> list[str]:
    """Return the printed lines that the real output does not have in this order.

    Numbers, their units and spacing may differ, and ``…`` stands for any text.
    """
    missing = []
    rest = _shape(real)
    for line in printed.splitlines():
        if found := re.search(".*?".join(re.escape(_shape(part)) for part in line.split("…")), rest):
            rest = rest[found.end() :]
        else:
            missing.append(line)
    return missing


def _shape(text: str) -> str:
    """Remove what depends on the machine, including the other wording of a very small figure."""
    return _VARYING.sub("0", " ".join(text.split()).replace("less than 1 s", "about 1 s").replace("less than 1", "1"))


def _session(text: str) -> Iterator[Step]:
    position = 0
    for command in re.finditer(rf"^\$ ({_COMMAND})", text, re.MULTILINE):
        yield Step(Kind.OUTPUT, text[position : command.start()])
        yield Step(Kind.COMMAND, command[1])
        position = command.end()
    yield Step(Kind.OUTPUT, text[position:])
