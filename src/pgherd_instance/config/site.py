"""Identifies the pod's Kubernetes cluster, so that an archive can tell two clusters of one name apart."""

from __future__ import annotations

import hashlib
from pathlib import Path

import yaml

from pgarchive.ownership.record import SITE
from pgherd_instance.config.environment import Environment

AUTHORITY = "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt"


def site_variables(environment: Environment) -> dict[str, str]:
    """Return the archive's variable for the site; nothing if the pod does not know its API server.

    The site is a digest of the server's first CA certificate, or of its address in a kubeconfig.
    """
    try:
        if kubeconfig := environment.variables.get("KUBECONFIG"):
            identity = str(yaml.safe_load(Path(kubeconfig).read_text())["clusters"][0]["cluster"]["server"])
        else:
            identity = environment.paths.real(AUTHORITY).read_text().partition("-----END")[0]
    except (OSError, ValueError, LookupError, TypeError, yaml.YAMLError):
        return {}
    return {SITE: hashlib.sha256(identity.encode()).hexdigest()[:16]}
