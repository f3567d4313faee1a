"""A reader who takes the steps of a page from top to bottom, and waits for each rollout.

A test provides what the page assumes, stops the reader at the steps that it names, and checks their effects.
"""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
import yaml

from pgjobs.keys import DELETION_CONFIRMED
from tests.docs.blocks import Kind, Step, missing_lines, steps_of
from tests.docs.pages import ROOT
from tests.pgherd.api.scripts import program
from tests.support.host import janitor, polling
from tests.support.host.addresses import reserved_network
from tests.support.host.scratch import scratch_folder
from tests.support.kube.api_client import Api, eventually
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import merged
from tests.support.servers.packaged_extensions import cache_with
from tests.support.servers.postgresql_server import binaries, package_cache
from tests.system.manual.terminal import Terminal

MARKS = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(1800)]
TRANSCRIPTS = ROOT / "build/manual"
CONFIGURATION = "/apis/acid.zalan.do/v1/namespaces/pgherd/operatorconfigurations/pgherd"
OUTSIDE = re.compile(r"\b(?:s3|gs|azure|oci|https?)://|\.example\b|_bucket[:=]|\bsudo\b", re.IGNORECASE)
"""Text that could lead beyond the test's own servers and files."""
SMALLEST = {
    "teamId": "acid",
    "numberOfInstances": 1,
    "volume": {"size": "1Gi"},
    "postgresql": {"version": "18"},
    "patroni": {"loop_wait": 2},
}


class Reader:
    """A step is named by any text in it. ``replacements`` maps the page's placeholders to this machine's values."""

    def __init__(self, steps: list[Step], shell: Terminal) -> None:
        self.shell = shell
        self.replacements: dict[str, str] = {}
        self._steps = steps
        self._output = ""
        self._wrong_lines: list[str] = []
        self.turn_to("acid-shop")

    # --- the page -----------------------------------------------------------------------------------------------

    def reach(self, name: str) -> None:
        """Take the steps before this one."""
        assert any(name in step.text for step in self._steps), f"no further step has {name!r}"
        while name not in self._steps[0].text:
            self.run("")

    def run(self, name: str, *, wait: bool = True, **options: Any) -> str:
        """Take the steps up to and including this one, and return its output. ``options`` are for the shell."""
        self.reach(name)
        step = self._steps.pop(0)
        if step.kind is Kind.OUTPUT:
            self._wrong_lines += missing_lines(self._replaced(step.text), self._output)
        else:
            self._output = self._take(step.kind, self.localized(step.text), options)
            if wait:
                self.wait_for_rollout()
        return self._output

    def compare(self, name: str, output: str) -> None:
        """Provide the real output for a step whose command the page does not show."""
        self.reach(name)
        self._output = output
        self.run(name)

    def compare_status(self, name: str) -> None:
        """Wait until the cluster's status has this text, and compare the step with ``pgherd status``."""
        self.wait_for_status(name)
        self.compare(name, self.shell(f"pgherd status {self._name} -o wide"))

    def finish(self) -> None:
        """Take the remaining steps. Wrong output fails only now, so that one run records all the real output."""
        while self._steps:
            self.run("")
        assert not self._wrong_lines, "\n".join([f"not in {self.shell.transcript}:", *self._wrong_lines])

    def localized(self, text: str) -> str:
        """Replace the placeholders. Fail if a cloud or an outside host would remain."""
        unchanged = re.sub(r" # .*", "", self._placeholders().sub("", text))
        assert not OUTSIDE.search(unchanged), f"add a replacement, or a comment '# Needs …':\n{text}"
        return self._replaced(text)

    def _replaced(self, text: str) -> str:
        return self._placeholders().sub(lambda found: self.replacements[found[0]], text)

    def _placeholders(self) -> re.Pattern[str]:
        longest_first = sorted(self.replacements, key=len, reverse=True)
        return re.compile("|".join(map(re.escape, longest_first)) or "(?!)")

    def _take(self, kind: Kind, text: str, options: dict[str, Any]) -> str:
        match kind:
            case Kind.QUERY:
                return self.shell(f"pgherd psql {self._name} shop -v ON_ERROR_STOP=1 <<'END'\n{text}END")
            case Kind.OBJECT:
                return self.apply(text)
            case Kind.SPEC:
                return self.change(**yaml.safe_load(text)["spec"])
            case Kind.CONFIGURATION:
                return self.configure(**yaml.safe_load(text)["configuration"])
        return self.shell(text, **options)

    # --- what the page assumes ----------------------------------------------------------------------------------

    def turn_to(self, name: str, **spec: Any) -> None:
        """Direct further steps at this cluster. If it does not exist, the next change creates it with ``spec``."""
        self._name = name
        self._spec = merged(SMALLEST, spec)

    def manifest(self, **spec: Any) -> str:
        head = {"apiVersion": "acid.zalan.do/v1", "kind": "postgresql", "metadata": {"name": self._name}}
        return yaml.safe_dump(head | {"spec": merged(self._spec, spec)}, default_flow_style=None)

    def create(self, **spec: Any) -> Cluster:
        self.apply(self.manifest(**spec))
        self.wait_for_rollout()
        return self.cluster()

    def change(self, **spec: Any) -> str:
        if self.api.find(self.cluster().path) is None:
            return self.apply(self.manifest(**spec))
        return self._patch(f"postgresql {self._name}", {"spec": spec})

    def configure(self, **options: Any) -> str:
        """Change the operator's options, and wait until it has accepted them."""
        output = self._patch("-n pgherd opconfig pgherd", {"configuration": options})
        eventually(lambda: _is_observed(self.api.get(CONFIGURATION)), "the operator has read its configuration")
        (validity,) = self.api.get(CONFIGURATION)["status"]["conditions"]
        assert validity["status"] == "True", validity
        return output

    def apply(self, manifest: str) -> str:
        return self.shell(f"kubectl apply -f - <<'END'\n{manifest}END")

    def delete(self, name: str) -> None:
        """Delete a cluster with its data, even during an import."""
        confirmation = {DELETION_CONFIRMED: self.cluster(name).resource["metadata"]["uid"]}
        changes = {"metadata": {"annotations": confirmation}, "spec": {"deletionProtection": None}}
        self._patch(f"postgresql {name}", changes)
        self.shell(f"kubectl delete postgresql {name}")

    def write(self, name: str, text: str) -> None:
        file = self.shell.folder / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)

    def copy(self, name: str) -> None:
        """Provide a file of the checkout, with its placeholders replaced."""
        self.write(name, self.localized((ROOT / name).read_text()))

    def _patch(self, target: str, patch: dict[str, Any]) -> str:
        text = yaml.safe_dump(patch, default_flow_style=None)
        return self.shell(f"kubectl patch {target} --type merge --patch-file /dev/stdin <<'END'\n{text}END")

    # --- effects ------------------------------------------------------------------------------------------------

    @property
    def home(self) -> Path:
        return self.shell.folder / "home"

    @property
    def api(self) -> Api:
        return Api.of_kubeconfig(self.home / "kubeconfig")

    def cluster(self, name: str = "") -> Cluster:
        return Cluster(self.api, name or self._name)

    def sql(self, statements: str, cluster: str = "", database: str = "shop", user: str = "postgres") -> Any:
        """Run statements, and return the first value if there is one."""
        with eventually(lambda: self.cluster(cluster).connect(database=database, user=user), "a login") as session:
            cursor = session.execute(statements.encode())
            row = cursor.description and cursor.fetchone()
        return row[0] if row else None

    def wait_for_sql(self, query: str, value: object = True, **where: str) -> None:
        eventually(lambda: self.sql(query, **where) == value, f"{query} returns {value}")

    def wait_for_condition(self, kind: str) -> None:
        self.shell(f"kubectl wait postgresql/{self._name} --for=condition={kind} --timeout={polling.PATIENCE}s")

    def wait_for_status(self, text: str) -> None:
        def status() -> str:
            return str(self.cluster().resource["status"])

        polling.eventually(lambda: text in status(), f"the status has {text!r}", details=status)

    def wait_for_rollout(self) -> None:
        """Wait for all clusters, by the conditions that Helm and Flux use."""

        def unfinished() -> str:
            clusters = self.api.get("/apis/acid.zalan.do/v1/postgresqls")["items"]
            return "\n".join(str(cluster["status"]) for cluster in clusters if not _is_rolled_out(cluster))

        polling.eventually(lambda: not unfinished(), "all clusters are rolled out", details=unfinished)


@contextlib.contextmanager
def reading(page: str, *, start: bool = True, extension: str = "") -> Iterator[Reader]:
    """Yield a reader with an empty local Kubernetes, and take the remaining steps at the end of the block.

    With an ``extension``, PostgreSQL 17 is Debian's build with that package.
    """
    TRANSCRIPTS.mkdir(parents=True, exist_ok=True)
    transcript = (TRANSCRIPTS / page).with_suffix(".txt")
    folder = scratch_folder("pgm-", disk="/var/tmp")
    folder.chmod(0o755)
    with reserved_network() as network:
        variables = _variables(folder / "home", network)
        if extension:
            variables["PGHERD_CACHE"] = str(cache_with(extension, folder / "cache"))
        reader = Reader(steps_of(page), Terminal(folder, variables, transcript))
        try:
            if start:
                reader.shell("pgherd up --empty")
            yield reader
            reader.finish()
        except BaseException:
            # Pods take their logs with them when they stop, before pytest saves those of a failed test.
            subprocess.run("tail -n 300 home/localkube/pods/*/.logs/*.log > pods.log", shell=True, cwd=folder)
            raise
        finally:
            reader.shell.close()
            subprocess.run(["pgherd", "down"], env=variables, check=True)
    shutil.rmtree(folder)


def passed_second() -> datetime:
    """Return a whole second that lies between everything before and after this call."""
    second = datetime.now(UTC).replace(microsecond=0) + timedelta(seconds=1)
    polling.eventually(lambda: datetime.now(UTC) > second)
    return second


def _variables(home: Path, network: str) -> dict[str, str]:
    """Return an environment without the developer's clusters and credentials."""
    programs = [Path(sys.executable).parent, program("kubectl").parent, binaries(18) / "bin", os.environ["PATH"]]
    downloads = re.compile(r"(PIP|UV|CONDA|SSL|REQUESTS)_\w+|\w+_PROXY", re.IGNORECASE)
    return {
        **{name: value for name, value in os.environ.items() if downloads.fullmatch(name) or name == janitor.RUN},
        "PATH": ":".join(map(str, programs)),
        "LANG": "C.UTF-8",
        "PYTHONUNBUFFERED": "1",
        "KUBECONFIG": str(home / "kubeconfig"),
        "PGHERD_HOME": str(home),
        "PGHERD_CACHE": str(package_cache()),
        "PGHERD_ADDRESS_RANGE": network,
    }


def _is_observed(resource: Any) -> bool:
    return resource["status"].get("observedGeneration") == resource["metadata"]["generation"]


def _is_rolled_out(cluster: Any) -> bool:
    true = {condition["type"] for condition in cluster["status"].get("conditions", ()) if condition["status"] == "True"}
    is_deleted = "deletionTimestamp" in cluster["metadata"]
    return _is_observed(cluster) and not is_deleted and not true & {"Reconciling", "Stalled"}
