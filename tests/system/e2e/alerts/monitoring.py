"""Prometheus and Alertmanager with the configurations of the manual, and a webhook in place of the pager."""

from __future__ import annotations

import contextlib
import json
import re
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

import urllib3
import yaml

from tests.pgherd.api.scripts import ROOT, program
from tests.support.host.addresses import free_port
from tests.support.host.fetched import from_debian
from tests.support.host.system_processes import Process
from tests.support.kube.api_client import Api, eventually
from tests.system.monitoring.expressions import RULES

MANUAL = ROOT / "docs/monitoring.md"
SHORTENED = {
    "interval: 30s": "interval: 2s",
    "[45s]": "[5s]",
    "> 900": "> 40",
    "> 300": "> 40",
    "> 1e9": "> 3e7",
    "> 1.2e9": "> 5e4",
}
"""Replacements in the rules: durations, and amounts of WAL and transactions that would take long to reach."""


@dataclass(frozen=True)
class Monitoring:
    """``received`` holds the alerts of all notifications, in order. The servers are given as ``HOST:PORT``."""

    folder: Path
    prometheus: str
    alertmanager: str
    received: list[dict[str, Any]]

    def load_rules(self, delay: str) -> None:
        """Load the chart's rules, shortened, and with the same ``for`` in all alerts."""
        text = re.sub(r"(?m)^    for: \w+$", f"    for: {delay}", RULES.read_text())
        for real, short in SHORTENED.items():
            assert real in text
            text = text.replace(real, short)
        (self.folder / "alerts.yaml").write_text(text)
        _request("POST", f"{self.prometheus}/-/reload")

    def query(self, expression: str) -> list[dict[str, Any]]:
        return _request("GET", f"{self.prometheus}/api/v1/query", query=expression).json()["data"]["result"]

    def active(self) -> set[tuple[str, str]]:
        """Return the name and the start time of each pending or firing alert."""
        alerts = _request("GET", f"{self.prometheus}/api/v1/alerts").json()["data"]["alerts"]
        return {(alert["labels"]["alertname"], alert["activeAt"]) for alert in alerts}

    def uninhibited(self) -> list[str]:
        """Return the name of each alert that Alertmanager would send now."""
        alerts = _request("GET", f"{self.alertmanager}/api/v2/alerts", inhibited="false").json()
        return sorted(alert["labels"]["alertname"] for alert in alerts)

    def notified(self, status: str) -> set[str]:
        """Return the names of the alerts that the webhook has received as ``firing`` or ``resolved``."""
        return {alert["labels"]["alertname"] for alert in self.received if alert["status"] == status}


@contextlib.contextmanager
def monitoring(api: Api, folder: Path) -> Iterator[Monitoring]:
    """Run both servers, without rules yet."""
    made = Monitoring(folder, f"127.0.0.1:{free_port()}", f"127.0.0.1:{free_port()}", [])
    with _webhook(made.received) as url, _alertmanager(made, url), _prometheus(made, api):
        yield made


def documented(key: str) -> dict[str, Any]:
    """Return the manual's example that has this key."""
    examples = map(yaml.safe_load, re.findall(r"```yaml\n(.*?)```", MANUAL.read_text(), re.DOTALL))
    return next(example for example in examples if key in example)


def _prometheus(made: Monitoring, api: Api) -> contextlib.AbstractContextManager[None]:
    configuration = documented("scrape_configs")
    configuration["global"] = {"scrape_interval": "4s"}
    configuration["alerting"] = {"alertmanagers": [{"static_configs": [{"targets": [made.alertmanager]}]}]}
    for job in configuration["scrape_configs"]:
        for discovery in job["kubernetes_sd_configs"]:
            discovery |= {"api_server": api.server, "authorization": {"credentials": api.token}}
    command = [str(program("prometheus")), f"--storage.tsdb.path={made.folder}/series", "--web.enable-lifecycle"]
    return _serving(command, configuration, made.prometheus, made.folder / "prometheus")


def _alertmanager(made: Monitoring, webhook: str) -> contextlib.AbstractContextManager[None]:
    configuration = documented("inhibit_rules")
    configuration["route"] |= {"group_wait": "1s", "group_interval": "2s"}
    for receiver in configuration["receivers"]:
        receiver["webhook_configs"] = [{"url": webhook}]
    server = from_debian("prometheus-alertmanager", "prometheus-alertmanager")
    # Debian's build reads its templates from a fixed path, so it gets its own view of that folder.
    command = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /usr/share && exec "$@"']
    command += [str(server.resolve().parents[1] / "share")]
    command += [str(server), f"--storage.path={made.folder}/notifications", "--cluster.listen-address="]
    return _serving(command, configuration, made.alertmanager, made.folder / "alertmanager")


@contextlib.contextmanager
def _serving(command: list[str], configuration: dict[str, Any], address: str, stem: Path) -> Iterator[None]:
    file = stem.with_suffix(".yaml")
    file.write_text(yaml.safe_dump(configuration))
    options = [f"--config.file={file}", f"--web.listen-address={address}"]
    server = Process([*command, *options], stem.with_suffix(".log"), {})
    server.start()
    try:
        eventually(lambda: server.ended() or _request("GET", f"{address}/-/ready"), f"{stem.name} is ready")
        assert not server.ended(), server.log.read_text()
        yield
    finally:
        server.stop()


@contextlib.contextmanager
def _webhook(received: list[dict[str, Any]]) -> Iterator[str]:
    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            received.extend(json.loads(self.rfile.read(int(self.headers["Content-Length"])))["alerts"])
            self.send_response_only(200)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Receiver) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def _request(method: str, place: str, **fields: str) -> urllib3.BaseHTTPResponse:
    answer = urllib3.request(method, f"http://{place}", fields=fields, retries=False, timeout=60.0)
    if answer.status != 200:
        raise urllib3.exceptions.HTTPError(f"{place} {fields}: {answer.data.decode()}")
    return answer
