"""A CI job that gets a branch, migrates it and deletes it, several times in a row. It runs in a pod, with only psql."""

from __future__ import annotations

import base64
import json
import os
import ssl
import subprocess
import time
import urllib.request
from pathlib import Path
from typing import Any

ACCOUNT = Path(os.environ.get("PGHERD_POD_ROOT", "") + "/var/run/secrets/kubernetes.io/serviceaccount")
MIGRATION = """
ALTER TABLE customers ADD born date;
CREATE INDEX ON customers (born);
INSERT INTO customers (email) VALUES ('new@example.invalid');
SELECT count(*) FROM customers WHERE email LIKE '%@example.invalid'
"""


def call(method: str, path: str, body: object = None) -> Any:
    server = os.environ["API"]
    headers = {"Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}", "Content-Type": "application/json"}
    request = urllib.request.Request(server + path, json.dumps(body).encode() if body else None, headers, method=method)
    context = ssl.create_default_context(cafile=ACCOUNT / "ca.crt") if server.startswith("https") else None
    with urllib.request.urlopen(request, context=context, timeout=30) as answer:
        return json.load(answer)


def run(manifest: Any) -> str:
    """Return the number of masked addresses after the migration, which fails in a branch that is not fresh."""
    namespace, name = manifest["metadata"]["namespace"], manifest["metadata"]["name"]
    objects = f"/apis/{manifest['apiVersion']}/namespaces/{namespace}/postgresdatabases"
    call("POST", objects, manifest)
    while (status := call("GET", f"{objects}/{name}")["status"])["conditions"][0]["status"] != "True":
        time.sleep(0.1)
    secret = call("GET", f"/api/v1/namespaces/{namespace}/secrets/{status['secret']}")
    command = ["psql", base64.b64decode(secret["data"]["uri"]).decode(), "-XqAtc", MIGRATION]
    rows = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()
    call("DELETE", f"{objects}/{name}")
    return rows


if __name__ == "__main__":
    for _ in range(int(os.environ["RUNS"])):
        print(run(json.loads(os.environ["MANIFEST"])), flush=True)  # noqa: T201
