"""A client for the pods and ConfigMaps of this member's cluster. It works with any store, and never retries."""

from __future__ import annotations

import functools
import json
import os
from collections.abc import Mapping
from http import HTTPStatus
from typing import Any
from urllib.parse import urlencode

import urllib3
from patroni.dcs.kubernetes import SERVICE_CERT_FILENAME, K8sConfig

from pgherd_instance.config.dcs import COPIES
from pgherd_instance.system import old_authorities
from pgjobs.keys import TEMPLATE_DIGEST

TIMEOUT = 5.0


class ApiError(Exception):
    """A request has failed. ``status`` is 0 if the API server did not answer."""

    def __init__(self, message: str, status: int = 0) -> None:
        super().__init__(message)
        self.status = status


class Api:
    """``settings`` has the keys of Patroni's section ``kubernetes``. All requests raise ApiError."""

    def __init__(self, settings: Mapping[str, Any], scope: str, member: str) -> None:
        self.settings, self.scope, self.member = settings, scope, member

    @classmethod
    def of(cls, configuration: Mapping[str, Any]) -> Api | None:
        """Return the client for Patroni's configuration, or None outside Kubernetes."""
        settings = configuration.get(COPIES) or configuration.get("kubernetes")
        if not settings:
            return None
        namespace = {"namespace": configuration.get("namespace") or "default"}
        return cls({**namespace, **settings}, configuration["scope"], configuration["name"])

    @property
    def labels(self) -> dict[str, str]:
        """The labels of the cluster's pods and of Patroni's objects."""
        return {**self.settings["labels"], self.settings["scope_label"]: self.scope}

    def other_pods(self) -> list[Any]:
        """Return the pods of the other members."""
        return [pod for pod in self.children("pods") if pod["metadata"]["name"] != self.member]

    def children(self, plural: str) -> list[Any]:
        """Return the objects of one kind that have the cluster's labels."""
        selector = ",".join(f"{key}={value}" for key, value in self.labels.items())
        return self._list(plural, selector)

    def pods(self, selector: str) -> list[Any]:
        return self._list("pods", selector)

    def _list(self, plural: str, selector: str) -> list[Any]:
        return list(self.call("GET", f"{plural}?{urlencode({'labelSelector': selector})}")["items"])

    def metadata(self, path: str) -> dict[str, Any] | None:
        """Return the metadata of an object such as ``pods/NAME``, or None if it does not exist."""
        try:
            return dict(self.call("GET", path)["metadata"])
        except ApiError as error:
            if error.status == HTTPStatus.NOT_FOUND:
                return None
            raise

    def is_managed(self) -> bool:
        """True if pgherd is the operator of this member's pod."""
        return TEMPLATE_DIGEST in (self.metadata(f"pods/{self.member}") or {}).get("annotations", {})

    def patch(self, path: str, **metadata: Any) -> None:
        """Merge ``metadata`` into that of an object. None removes a label or an annotation."""
        self.call("PATCH", path, {"metadata": metadata})

    def call(self, method: str, path: str, body: Mapping[str, Any] | None = None) -> Any:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        try:
            login, pool = self._connection
            answer = pool.request(
                method,
                f"{login.server}/api/v1/namespaces/{self.settings['namespace']}/{path}",
                headers={**login.headers, "Content-Type": kind},
                body=None if body is None else json.dumps(body),
            )
            if answer.status < HTTPStatus.MULTIPLE_CHOICES:
                return json.loads(answer.data)
        except (urllib3.exceptions.HTTPError, K8sConfig.ConfigException, OSError, ValueError) as error:
            raise ApiError(f"{method} {path}: {error}") from None
        reason = answer.data.decode(errors="replace")[:400]
        raise ApiError(f"{method} {path}: status {answer.status}: {reason}", answer.status)

    @functools.cached_property
    def _connection(self) -> tuple[Any, urllib3.PoolManager]:
        """A kubeconfig wins over a service account, as in ``patroni_environment``."""
        old_authorities.accept()
        login = K8sConfig()
        if os.environ.get("KUBECONFIG"):
            login.load_kube_config(self.settings.get("context"))
        else:
            login.load_incluster_config(self.settings.get("cacert") or SERVICE_CERT_FILENAME)
        return login, urllib3.PoolManager(**login.pool_config, timeout=urllib3.Timeout(total=TIMEOUT), retries=False)
