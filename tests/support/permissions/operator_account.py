"""Gives the operator under test and its database pods exactly the chart's permissions.

:func:`render` returns what the chart grants for the platform's configuration. :meth:`Account.install` creates it, with
a kubeconfig for the ServiceAccount. If the platform has an audit log, :meth:`Account.check` compares used and granted
permissions. If PGHERD_RECORD_RIGHTS names a folder, both are written there, so that
:mod:`tests.system.e2e.installation.test_rights` can check several test processes together.
"""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from tests.pgherd.api.scripts import ROOT, script
from tests.support.kube.api_client import Api, eventually
from tests.support.permissions.rights import Right, Used, granted, used

POD_ACCOUNT = "postgres-pod"
"""The default name of the database pods' account."""
OPERATOR, PODS = "the operator", "the database pods"
DONE_WITHOUT: Mapping[str, Mapping[Right, str]] = {
    OPERATOR: {
        Right("zalando.org", "fabriceventstreams", "list"): "another test has installed event streams, for which the "
        "chart gives no right by itself; they are a named gap",
    },
    PODS: {
        Right(
            "", "endpoints", "get", "kubernetes"
        ): "Patroni looks in the namespace default for all API servers, once, "
        "and stays with their Service then, as it does below the reference operator",
    },
}
"""Requests that a real cluster refuses without harm, with the reason."""
RBAC_PATHS = {
    "ServiceAccount": "/api/v1/namespaces/{namespace}/serviceaccounts",
    "ClusterRole": "/apis/rbac.authorization.k8s.io/v1/clusterroles",
    "ClusterRoleBinding": "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
    "Role": "/apis/rbac.authorization.k8s.io/v1/namespaces/{namespace}/roles",
    "RoleBinding": "/apis/rbac.authorization.k8s.io/v1/namespaces/{namespace}/rolebindings",
}
"""Kind → collection, for the chart's objects that an operator outside the cluster needs."""
STARTING = (("list", "postgresqls", "acid.zalan.do"), ("create", "leases", "coordination.k8s.io"))
"""For each of the operator's roles, a request that it makes at startup."""


@dataclass(frozen=True)
class Granted:
    """Objects of :data:`RBAC_PATHS`, for an operator called ``name`` and the account ``pods``.

    With ``exact``, any other request is a bug. Without it, other requests are refused and must do no harm.
    """

    name: str
    pods: str
    objects: Sequence[Mapping[str, Any]]
    exact: bool = True

    def rights(self, whose: str) -> set[Right]:
        """Return the permissions of OPERATOR or PODS. The permission to bind the pods' role has a fixed name."""
        found = granted(
            rule
            for one in self.objects
            if (one["metadata"]["name"] == self.pods) == (whose == PODS)
            for rule in one.get("rules", ())
        )
        return {right._replace(name=POD_ACCOUNT) if right.name == self.pods else right for right in found}


def helm() -> Path | None:
    """Return the Helm that the chart tests use, or None."""
    module = script("programs")
    try:
        found: Path = module.find("helm")
    except module.Missing:
        return None
    return found


def render(name: str, namespace: str, configuration: Mapping[str, Any], existing: str) -> Granted:
    """Return what the chart grants for the OperatorConfiguration ``existing``.

    Raise AssertionError if Helm is missing or refuses the values.
    """
    program = helm()
    assert program, (
        "the operator's rights are the chart's, and there is no helm. To fix: python hack/installers/programs.py helm"
    )
    values = {"fullnameOverride": name, "existingConfiguration": existing, "configuration": configuration}
    command = [str(program), "template", name, str(ROOT / "charts/pgherd"), "-n", namespace, "--values", "-"]
    done = subprocess.run(command, input=json.dumps(values), capture_output=True, text=True, check=False, timeout=120)
    assert done.returncode == 0, done.stderr
    objects = [one for one in yaml.load_all(done.stdout, yaml.CSafeLoader) if one and one["kind"] in RBAC_PATHS]
    pods = configuration.get("kubernetes", {}).get("pod_service_account_name", POD_ACCOUNT)
    return Granted(name, pods, objects)


@dataclass
class Account:
    """The operator's account in the namespace of ``api``.

    ``log`` is the platform's audit log, if any. ``enforced`` means that the server refuses what is not granted.
    """

    api: Api
    granted: Granted
    log: Path | None
    enforced: bool

    def install(self, administrators: Path, kubeconfig: Path) -> None:
        """Create the account with its permissions, and write ``kubeconfig`` with its token."""
        for one in self.granted.objects:
            self.api.apply(_path(one), one)
        if self.enforced:
            mine = self.granted.rights(OPERATOR)
            for asked in STARTING:
                if not any(right.covers(Right(asked[2], asked[1], asked[0])) for right in mine):
                    continue
                eventually(lambda asked=asked: self._may(*asked), f"the operator may {' '.join(asked)}")
        read = yaml.safe_load(administrators.read_text())
        for one in read["users"]:
            one["user"] = {"token": self.token()}
        kubeconfig.touch(mode=0o600)
        kubeconfig.write_text(yaml.safe_dump(read))

    def token(self, **spec: Any) -> str:
        """Request a token. It lasts a day unless ``spec`` says otherwise."""
        body = {
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenRequest",
            "spec": {"expirationSeconds": 24 * 3600, **spec},
        }
        path = f"{self.api.root()}/serviceaccounts/{self.granted.name}/token"
        return str(self.api.call("POST", path, body)["status"]["token"])

    def users(self) -> Mapping[str, str]:
        """Return the user names of the operator and its database pods."""
        head = f"system:serviceaccount:{self.api.namespace}"
        return {OPERATOR: f"{head}:{self.granted.name}", PODS: f"{head}:{self.granted.pods}"}

    def check(self) -> None:
        """Raise AssertionError if a request was refused or used a permission that is not granted. Call it last."""
        if self.log is None or not self.granted.exact:
            return
        # Kubernetes rotates the log and keeps the previous files next to it.
        logs = sorted(self.log.parent.glob(f"{self.log.stem}*{self.log.suffix}"))
        done = {whose: used(logs, user, POD_ACCOUNT) for whose, user in self.users().items()}
        assert done[OPERATOR].rights, f"{self.log} knows nothing of the operator"
        if folder := os.environ.get("PGHERD_RECORD_RIGHTS"):
            self._record(Path(folder), done)
        for whose, one in done.items():
            lacking = one.lacking(self.granted.rights(whose))
            assert not lacking, f"{whose} used what the chart does not grant: {', '.join(lacking)}"
            refused = [message for right, message in one.refusals.items() if right not in DONE_WITHOUT[whose]]
            assert not (self.enforced and refused), f"refused to {whose}: {refused}"

    def _record(self, folder: Path, done: Mapping[str, Used]) -> None:
        record = {
            whose: {
                "granted": sorted(self.granted.rights(whose)),
                "used": sorted(one.rights),
                "refused": sorted(one.refusals.items()),
            }
            for whose, one in done.items()
        }
        (folder / f"{self.granted.name}.json").write_text(json.dumps(record))

    def remove(self) -> None:
        """Remove the cluster-scoped objects."""
        for one in self.granted.objects:
            if one["kind"].startswith("Cluster"):
                self.api.call("DELETE", _path(one))

    def _may(self, verb: str, resource: str, group: str) -> bool:
        """Check a permission. New permissions take effect after a short delay."""
        attributes = {"namespace": self.api.namespace, "group": group, "resource": resource, "verb": verb}
        body = {"spec": {"user": self.users()[OPERATOR], "resourceAttributes": attributes}}
        answer = self.api.call("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", body)
        return bool(answer["status"]["allowed"])


def recorded(folder: Path, whose: str) -> tuple[set[Right], Used]:
    """Return the granted and used permissions of all platforms, as recorded by :meth:`Account.check`."""
    rights: set[Right] = set()
    done = Used()
    for path in folder.glob("*.json"):
        record = json.loads(path.read_text())[whose]
        rights |= {Right(*one) for one in record["granted"]}
        done.rights |= {Right(*one) for one in record["used"]}
        done.refusals |= {Right(*one): message for one, message in record["refused"]}
    return rights, done


def _path(one: Mapping[str, Any]) -> str:
    metadata = one["metadata"]
    return f"{RBAC_PATHS[one['kind']].format(namespace=metadata.get('namespace', ''))}/{metadata['name']}"
