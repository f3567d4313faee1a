"""The Secret of a role, as users create it to choose the password."""

from __future__ import annotations

import base64

from tests.support.platform.clusters import Cluster


def secret(cluster: Cluster, role: str, password: str) -> None:
    data = {"username": role, "password": password}
    name = f"{role}.{cluster.name}.credentials.postgresql.acid.zalan.do"
    encoded = {key: base64.b64encode(text.encode()).decode() for key, text in data.items()}
    cluster.api.call("POST", f"{cluster.core}/secrets", {"metadata": {"name": name}, "data": encoded})
