"""Install pgherd into a Kubernetes cluster, or uninstall it: `make install`, `make uninstall`.

The target is the cluster in KUBECONFIG, else the running cluster of `make kubernetes`, else the one in ~/.kube/config.
If Helm is installed, the chart is installed as release `pgherd`. Otherwise the plain manifests are applied. Updates and
removal use the same method as the installation. Uninstalling only stops the operator. The CRDs, all clusters and the
objects that their pods need are kept.

    python3 hack/installers/install.py install [further arguments for helm upgrade]
    python3 hack/installers/install.py uninstall

INSTALL_TIMEOUT (300s) is how long to wait for the operator to be ready.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import programs

ROOT = Path(__file__).resolve().parents[2]
KUBERNETES = ROOT / "hack/kubernetes"
CHART = ROOT / "charts/pgherd"
MANIFESTS = ROOT / "manifests"
POLICIES = MANIFESTS / "deletion-protection.yaml"
NAME = "pgherd"
TIMEOUT = os.environ.get("INSTALL_TIMEOUT", "300s")
ENTERED = "PGHERD_INSTALL_ENTERED"


def main(words: list[str]) -> int:
    if not words or words[0] not in ("install", "uninstall"):
        print(__doc__)
        return 2
    if "KUBECONFIG" not in os.environ and local_cluster_runs():
        say("into the cluster of `make kubernetes`")
        command = [sys.executable, str(KUBERNETES), "enter", sys.executable, __file__, *words]
        return subprocess.run(command, env={**os.environ, ENTERED: "1"}, check=False).returncode
    if not shutil.which("kubectl"):
        raise SystemExit("install: kubectl is not on the path. To fix: install it, version 1.27 or newer")
    if kubectl("version", quiet=True):
        raise SystemExit(
            f"install: no cluster answers ({shown_config()}). To fix: set KUBECONFIG or run make kubernetes images"
        )
    if ENTERED not in os.environ:
        say(f"into the cluster of {shown_config()}")
    return install(words[1:]) if words[0] == "install" else uninstall()


def install(more: list[str]) -> int:
    found = programs.present("helm")
    if found and not was_applied():
        place = ["--namespace", NAME, "--create-namespace"]
        wait = ["--wait", "--timeout", TIMEOUT]
        if managed_by("clusterrole", "postgres-pod") == "nobody":
            say("Helm takes over the objects for database pods that were applied from manifests/")
            wait += ["--take-ownership", *(["--force-conflicts"] if is_helm_4(found) else [])]
        return run(str(found), "upgrade", "--install", NAME, str(CHART), *place, *wait, *more)
    if more:
        raise SystemExit("install: values need Helm; without it, use an overlay of manifests/ (docs/install.md)")
    files = [
        word for name in ("namespace", "crds", "database-pods") for word in ("-f", str(MANIFESTS / f"{name}.yaml"))
    ]
    for warning in other_operators():
        say(warning)
    # Force conflicts, because the operator may have updated a CRD since.
    code = kubectl("apply", "--server-side", "--force-conflicts", *files)
    if serves_policies():
        code = code or kubectl("apply", "--server-side", "--force-conflicts", "-f", str(POLICIES))
    else:
        say("WARNING: before Kubernetes 1.30, nothing refuses to delete a namespace with the only copy of a database")
    # Do not force conflicts here: that would silently revert settings that a user edited.
    code = code or kubectl("apply", "--server-side", "-f", str(MANIFESTS / "operator.yaml"))
    return code or kubectl("-n", NAME, "rollout", "status", f"deployment/{NAME}", f"--timeout={TIMEOUT}")


def serves_policies() -> bool:
    """True if the API server has admission policies. Raises CalledProcessError if it does not answer."""
    command = ["kubectl", "get", "--raw", "/apis/admissionregistration.k8s.io/v1"]
    return '"ValidatingAdmissionPolicy"' in subprocess.run(command, capture_output=True, text=True, check=True).stdout


def other_operators() -> Iterator[str]:
    """Warnings about running operators that may manage the same clusters. The chart's notes have the same."""
    command = ["kubectl", "get", "deployments", "--all-namespaces", "-o", "json"]
    listed = subprocess.run(command, capture_output=True, text=True, check=False)
    for deployment in json.loads(listed.stdout)["items"] if not listed.returncode else ():
        metadata, spec = deployment["metadata"], deployment["spec"]
        namespace, name = metadata["namespace"], metadata["name"]
        kind = metadata.get("labels", {}).get("app.kubernetes.io/name", name)
        variables = [one for container in spec["template"]["spec"]["containers"] for one in container.get("env", ())]
        has_own_clusters = any(one["name"] == "CONTROLLER_ID" and one.get("value") for one in variables)
        is_other = kind in (NAME, "postgres-operator") and (namespace, name) != (NAME, NAME)
        if is_other and spec["replicas"] and not has_own_clusters:
            yield (
                f"WARNING: Deployment {namespace}/{name} is an operator with the same controller ID. "
                "Check its option watched_namespace.\n"
                "If the two watch different namespaces, leave it running. Otherwise they undo each "
                f"other's changes, so stop it: kubectl -n {namespace} scale deployment {name} --replicas=0"
            )


def stop() -> None:
    """Stop the operator while it still has its permissions, so that it releases the Lease for the next one."""
    if kubectl("-n", NAME, "scale", f"deployment/{NAME}", "--replicas=0", quiet=True):
        return
    pods = ["pod", "-l", f"app.kubernetes.io/name={NAME}", "--for=delete", "--timeout=60s"]
    kubectl("-n", NAME, "wait", *pods, quiet=True)


def uninstall() -> int:
    found = programs.present("helm")
    if was_applied() or found:
        stop()
    if was_applied():
        code = kubectl("delete", "--ignore-not-found", "-f", str(MANIFESTS / "operator.yaml"))
        if serves_policies():
            code = code or kubectl("delete", "--ignore-not-found", "-f", str(POLICIES))
    elif not found:
        raise SystemExit("uninstall: it was not installed from manifests/, and Helm is not on the path")
    else:
        code = run(str(found), "uninstall", NAME, "--namespace", NAME, "--wait", "--ignore-not-found")
    if not code:
        say("the operator is removed; the CRDs, all clusters and the objects that their pods need are kept")
    return code


def was_applied() -> bool:
    """True if the Deployment exists and Helm did not create it."""
    return managed_by("deployment", NAME) not in ("", "Helm")


def managed_by(kind: str, name: str) -> str:
    """Return the manager that an object's label names, a placeholder without the label, or "" without the object."""
    label = r"jsonpath={.metadata.name}/{.metadata.labels.app\.kubernetes\.io/managed-by}"
    command = ["kubectl", "-n", NAME, "get", kind, name, "--ignore-not-found", "-o", label]
    there, _, manager = (
        subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip().partition("/")
    )
    return (manager or "nobody") if there else ""


def is_helm_4(program: Path) -> bool:
    """True for Helm 4, which uses server-side apply. Helm 3.17 and later support only the first flag."""
    command = [str(program), "version", "--template", "{{.Version}}"]
    return not subprocess.run(command, capture_output=True, text=True, check=True).stdout.startswith("v3")


def local_cluster_runs() -> bool:
    if os.geteuid():
        return False
    command = [sys.executable, str(KUBERNETES), "enter", "true"]
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


def shown_config() -> str:
    return os.environ.get("KUBECONFIG") or "~/.kube/config"


def kubectl(*words: str, quiet: bool = False) -> int:
    if quiet:
        return subprocess.run(["kubectl", *words], capture_output=True, check=False).returncode
    return run("kubectl", *words)


def run(*words: str) -> int:
    print("+", *[os.path.relpath(word) if word.startswith(str(ROOT)) else word for word in words], flush=True)
    return subprocess.run(words, check=False).returncode


def say(text: str) -> None:
    print(f"install: {text}", flush=True)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
