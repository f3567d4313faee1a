"""A user with a built-in role in one namespace, and the commands that are tested as that user."""

from __future__ import annotations

import ast
import contextlib
import functools
import io
import json
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, ParamSpec

import typer
import yaml

from pgherd.cli import output
from pgherd.cli.application import app
from pgherd.cli.failures import guarded
from pgherd.cli.kubectl_pg import commands as plugin
from tests.pgherd.api.scripts import ROOT
from tests.support.kube.api_client import Api, eventually
from tests.support.permissions.operator_account import helm

P = ParamSpec("P")
RBAC = "rbac.authorization.k8s.io"
PLUGIN = "pg"
"""First word of the commands of ``kubectl pg``."""

OTHER_NAMES = {
    "secret_name_template": "{cluster}-{username}-login",
    "cluster_name_label": "database",
    "cluster_labels": {"product": "postgres"},
    "pod_role_label": "database-role",
}
"""Options of the section ``kubernetes`` with which a command that assumes the defaults finds nothing."""

_RAN: list[tuple[str, ...]] = []


def covers(*commands: str) -> Callable[[Callable[P, None]], Callable[P, None]]:
    """Declare the commands that a test runs as the user. The test fails unless it does."""

    def decorate(test: Callable[P, None]) -> Callable[P, None]:
        @functools.wraps(test)
        def checked(*arguments: P.args, **fixtures: P.kwargs) -> None:
            _RAN.clear()
            test(*arguments, **fixtures)
            ran = {" ".join(words[:length]) for words in _RAN for length in (1, 2)}
            assert not set(commands) - ran, "declared, but not run as the user"

        return checked

    return decorate


def covered_commands() -> set[str]:
    """Return the commands that the tests of this user declare with :func:`covers`."""
    return {
        ast.literal_eval(command)
        for path in (ROOT / "tests").rglob("test_namespace_user.py")
        for node in ast.walk(ast.parse(path.read_text()))
        if isinstance(node, ast.Call) and getattr(node.func, "id", "") == covers.__name__
        for command in node.args
    }


@functools.cache
def _plugin() -> typer.Typer:
    """The Zalando plugin's verbs, with the global options."""
    verbs = typer.Typer(pretty_exceptions_enable=False)
    verbs.registered_callback = app.registered_callback
    plugin.add_to(verbs)
    return verbs


def all_commands() -> set[str]:
    """Every command of ``pgherd`` and every verb of ``kubectl pg``."""

    def below(command: Any, words: tuple[str, ...]) -> Iterator[str]:
        for name, inner in getattr(command, "commands", {}).items():
            yield from below(inner, (*words, name)) if hasattr(inner, "commands") else [" ".join((*words, name))]

    return {*below(typer.main.get_command(app), ()), *below(typer.main.get_command(_plugin()), (PLUGIN,))}


@dataclass(frozen=True)
class Printed:
    out: str
    err: str

    @property
    def text(self) -> str:
        return self.out + self.err

    @property
    def data(self) -> Any:
        return json.loads(self.out)


@dataclass(frozen=True)
class Person:
    """Runs commands with one kubeconfig. Those of an administrator do not count for :func:`covers`."""

    kubeconfig: Path
    namespace: str
    is_administrator: bool = False

    def run(self, *words: str, code: int = 0) -> Printed:
        """Run a command in this process, which saves its imports. Fail unless it exits with ``code``."""
        program, rest = (_plugin(), words[1:]) if words[0] == PLUGIN else (app, words)
        out, err = io.StringIO(), io.StringIO()
        with contextlib.redirect_stdout(out), contextlib.redirect_stderr(err), _fresh_consoles():
            ended = guarded(lambda: program([*self._place, *rest], prog_name="pgherd"))
        return self._checked(words, Printed(out.getvalue(), err.getvalue()), ended, code)

    def spawn(self, *words: str, code: int = 0, environment: Mapping[str, str] | None = None) -> Printed:
        """Run a command that needs a process of its own."""
        done = subprocess.run(
            self._command(words), capture_output=True, text=True, check=False, input="", timeout=300, env=environment
        )
        return self._checked(words, Printed(done.stdout, done.stderr), done.returncode, code)

    @contextlib.contextmanager
    def running(self, *words: str) -> Iterator[subprocess.Popen[str]]:
        """Run a command that serves until it is stopped."""
        with subprocess.Popen(self._command(words), stdout=subprocess.PIPE, text=True) as process:
            try:
                yield process
            finally:
                process.terminate()
        self._checked(words, Printed("", ""), 0, 0)

    @property
    def _place(self) -> list[str]:
        return ["--kubeconfig", str(self.kubeconfig), "-n", self.namespace]

    def _command(self, words: Sequence[str]) -> list[str]:
        if words[0] == PLUGIN:
            start = "import sys; from pgherd.cli import main; sys.argv[0] = 'kubectl-pg'; main()"
            return [sys.executable, "-c", start, *self._place, *words[1:]]
        return [sys.executable, "-m", "pgherd.cli", *self._place, *words]

    def _checked(self, words: Sequence[str], printed: Printed, ended: int, code: int) -> Printed:
        assert ended == code, f"{' '.join(words)}: {printed.text}"
        if not self.is_administrator:
            _RAN.append(tuple(words))
        return Printed(*(text.replace(str(self.kubeconfig), "KUBECONFIG") for text in (printed.out, printed.err)))


@contextlib.contextmanager
def _fresh_consoles() -> Iterator[None]:
    """A console keeps the stream that it was created with."""
    with contextlib.ExitStack() as afterwards:
        for console in (output.console, output.errors):
            console.cache_clear()
            afterwards.callback(console.cache_clear)
        yield


@dataclass
class People:
    """An administrator and a user with the role ``edit``, in the namespace of ``api``."""

    api: Api
    admin: Person
    folder: Path
    roles: list[dict[str, Any]] = field(repr=False)
    aggregates: bool

    @functools.cached_property
    def user(self) -> Person:
        roles = ["edit"] if self.aggregates else aggregated(self.roles, "edit")
        return self.account("editor", roles, "create acid.zalan.do postgresqls", "list acid.zalan.do postgresqls")

    def account(self, name: str, roles: Sequence[str], *rights: str) -> Person:
        """Create a user with these ClusterRoles in the namespace. Wait for ``rights``, each "verb group resource"."""
        api = self.api
        api.call("POST", f"{api.root()}/serviceaccounts", {"metadata": {"name": name}})
        for number, role in enumerate(roles):
            binding = {
                "metadata": {"name": f"{name}-{number}"},
                "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": role},
                "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": api.namespace}],
            }
            api.call("POST", f"{api.root(f'{RBAC}/v1')}/rolebindings", binding)
        eventually(lambda: all(self._may(name, right) for right in rights), f"{name} may {rights}")
        token = api.call("POST", f"{api.root()}/serviceaccounts/{name}/token", {"spec": {}})["status"]["token"]
        config = yaml.safe_load(self.admin.kubeconfig.read_text())
        for entry in config["users"]:
            entry["user"] = {"token": token}
        for entry in config["contexts"]:
            entry["context"]["namespace"] = api.namespace
        (self.folder / name).write_text(yaml.safe_dump(config))
        return Person(self.folder / name, api.namespace)

    def _may(self, name: str, right: str) -> bool:
        namespace = self.api.namespace
        attributes = {"namespace": namespace, **dict(zip(("verb", "group", "resource"), right.split(), strict=True))}
        review = {"spec": {"user": f"system:serviceaccount:{namespace}:{name}", "resourceAttributes": attributes}}
        answer = self.api.call("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", review)
        return bool(answer["status"]["allowed"])

    def same(self, *words: str, code: int = 0) -> Printed:
        """Run a command that changes nothing as both. Fail unless they get the same result."""
        expected, printed = self.admin.run(*words, code=code), self.user.run(*words, code=code)
        assert printed == expected, f"the user got:\n{printed.text}\nthe administrator got:\n{expected.text}"
        return printed

    def same_plan(self, *words: str, code: int = 0) -> Any:
        """Return the forecast of ``pgherd plan``. Only the name of the settings may differ."""
        expected, planned = (one.run("plan", *words, "-o", "json", code=code).data for one in (self.admin, self.user))
        assert planned.pop("configuration").startswith(f"{expected.pop('configuration')}, as published in ConfigMap")
        assert planned == expected, f"the user got:\n{planned}\nthe administrator got:\n{expected}"
        return planned


def user_roles(release: str) -> list[dict[str, Any]]:
    """The chart's ClusterRoles for users."""
    program = helm()
    assert program, (
        "the users' roles are the chart's, and there is no helm. To fix: python hack/installers/programs.py helm"
    )
    values = f"fullnameOverride={release},rbac.createAggregateClusterRoles=true"
    chart = [str(ROOT / "charts/pgherd"), "--set", values, "--show-only", "templates/users.yaml"]
    done = subprocess.run([str(program), "template", release, *chart], capture_output=True, text=True, check=True)
    return [role for role in yaml.safe_load_all(done.stdout) if role]


def aggregated(roles: Sequence[Mapping[str, Any]], role: str) -> list[str]:
    """The ClusterRoles that make up ``view`` or ``edit``, for a server without the controller that merges them."""
    parts = ("view", "edit") if role == "edit" else ("view",)
    labels = {f"{RBAC}/aggregate-to-{part}" for part in parts}
    ours = [one["metadata"]["name"] for one in roles if labels & one["metadata"]["labels"].keys()]
    return [*(f"system:aggregate-to-{part}" for part in parts), *ours]


@contextlib.contextmanager
def people(api: Api, admin: Path, folder: Path, *, aggregates: bool) -> Iterator[People]:
    """Install the chart's roles for users. ``aggregates`` is True if the server adds them to ``edit`` itself."""
    roles = user_roles(f"users-{api.namespace}")
    paths = {f"/apis/{RBAC}/v1/clusterroles/{role['metadata']['name']}": role for role in roles}
    for path, role in paths.items():
        api.apply(path, role)
    try:
        yield People(api, Person(admin, api.namespace, is_administrator=True), folder, roles, aggregates)
    finally:
        for path in paths:
            api.call("DELETE", path)
