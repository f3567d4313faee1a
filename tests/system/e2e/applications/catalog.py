"""The applications of ``docs/applications.md``, as their makers or conda-forge publish them.

As a script, this file downloads them, because the network of `make kubernetes` reaches no registry.
"""

from __future__ import annotations

import contextlib
import json
import platform
import tempfile
from pathlib import Path
from textwrap import dedent
from urllib.parse import unquote, urlsplit

import pytest

from localkube.node import conda
from tests.support.host.addresses import free_port
from tests.support.host.fetched import from_maven, from_npm, from_pypi
from tests.support.servers.postgresql_server import package_cache
from tests.system.e2e.applications.application import HOST, Application, form

TOKEN = "only-for-this-test-0123456789"
PSYCOPG = "psycopg[binary]"
GITEA = conda.Program(
    "gitea",
    "1.25.5",
    {"linux-64/gitea-1.25.5-h6950dcc_0.conda": "cc3c56f4561c7ca362adb860708c3b686ff3ecaa31d70242cd59a77dd6c820ec"},
)


class Gitea(Application):
    def configure(self, uri):
        if platform.machine() != "x86_64":
            pytest.skip("Gitea is pinned only for x86-64")
        program = conda.install(GITEA, package_cache() / f"gitea-{GITEA.edition}") / "bin/gitea"
        login = urlsplit(uri)
        settings = f"""
            I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
            [database]
            DB_TYPE = postgres
            HOST = {login.hostname}:{login.port}
            NAME = {login.path.removeprefix("/")}
            USER = {login.username}
            PASSWD = {unquote(login.password)}
            SSL_MODE = require
            [server]
            HTTP_ADDR = {HOST}
            HTTP_PORT = {self.port}
            DISABLE_SSH = true
            OFFLINE_MODE = true
            [security]
            INSTALL_LOCK = true
            [cron.update_checker]
            ENABLED = false
        """
        return [program, "web", "--work-path", self.folder, "--config", self.write("app.ini", dedent(settings))], {}

    def store(self, name):
        account = form(user_name=name, email=f"{name}@example.org", password=TOKEN, retype=TOKEN)
        self.call("POST", "/user/sign_up", success=[303], **account)  # without its database, Gitea answers 200

    def read(self, name):
        return self.call("GET", f"/api/v1/users/{name}")


class Keycloak(Application):
    driver = "jdbc"

    def configure(self, uri):
        (program,) = from_maven("org.keycloak:keycloak-quarkus-dist:26.4.7:tar.gz").glob("*/bin/kc.sh")
        listener = ["--http-enabled=true", f"--http-host={HOST}", f"--http-port={self.port}", "--hostname-strict=false"]
        return [program, "start", "--cache=local", *listener], {
            "KC_DB": "postgres",
            "KC_DB_URL": uri,
            "KC_BOOTSTRAP_ADMIN_CLIENT_ID": "test",
            "KC_BOOTSTRAP_ADMIN_CLIENT_SECRET": TOKEN,
            "JAVA_OPTS_APPEND": "-XX:TieredStopAtLevel=1 -Xmx1g",
        }

    def store(self, name):
        self.call("POST", "/admin/realms/master/users", json={"username": name}, headers=self._login())

    def read(self, name):
        return self.call("GET", f"/admin/realms/master/users?username={name}", headers=self._login())

    def _login(self):
        client = form(grant_type="client_credentials", client_id="test", client_secret=TOKEN)
        answer = self.call("POST", "/realms/master/protocol/openid-connect/token", **client)
        return {"Authorization": f"Bearer {answer['access_token']}"}


class Synapse(Application):
    def configure(self, uri):
        program = from_pypi("matrix-synapse==1.163.2", "psycopg2-binary") / "bin/synapse_homeserver"
        listener = {"type": "http", "bind_addresses": [HOST], "port": self.port, "resources": [{"names": ["client"]}]}
        settings = {
            "database": {"name": "psycopg2", "args": {"dsn": uri}},
            "server_name": "localhost",
            "listeners": [listener],
            "enable_registration": True,
            "enable_registration_without_verification": True,
            "rc_registration": {"per_second": 100, "burst_count": 100},
            "report_stats": False,
            "trusted_key_servers": [],
            "federation_domain_whitelist": [],
        }
        return [program, "--config-path", self.write("homeserver.yaml", json.dumps(settings))], {}

    def store(self, name):
        account = {"username": name, "password": TOKEN, "auth": {"type": "m.login.dummy"}}
        self.call("POST", "/_matrix/client/v3/register", json=account)

    def read(self, name):
        return self.call("GET", f"/_matrix/client/v3/profile/@{name}:localhost")


class MLflow(Application):
    def configure(self, uri):
        program = from_pypi("mlflow==3.18.0", PSYCOPG) / "bin/mlflow"
        return [program, "server", "--host", HOST, "--port", self.port, "--workers=1"], {
            "MLFLOW_BACKEND_STORE_URI": uri,
            "MLFLOW_DISABLE_TELEMETRY": "true",
            "MLFLOW_MODEL_CATALOG_URI": "",
            "MLFLOW_SERVER_ENABLE_JOB_EXECUTION": "false",
        }

    def store(self, name):
        self.call("POST", "/api/2.0/mlflow/experiments/create", json={"name": name})

    def read(self, name):
        return self.call("GET", f"/api/2.0/mlflow/experiments/get-by-name?experiment_name={name}")


class JupyterHub(Application):
    def configure(self, uri):
        program = from_pypi("jupyterhub==6.1.1", PSYCOPG) / "bin/jupyterhub"
        proxy = from_npm("configurable-http-proxy@4.6.3") / "node_modules/.bin/configurable-http-proxy"
        settings = {
            "JupyterHub": {
                "db_url": uri,
                "bind_url": f"http://{HOST}:{self.port}",
                "hub_bind_url": f"http://{HOST}:{free_port(HOST)}",
                "authenticator_class": "null",
                "services": [{"name": "test", "api_token": TOKEN}],
                "load_roles": [{"name": "test", "scopes": ["admin:users"], "services": ["test"]}],
            },
            "ConfigurableHTTPProxy": {"command": [str(proxy)], "api_url": f"http://{HOST}:{free_port(HOST)}"},
        }
        return [program, "--config", self.write("hub.json", json.dumps(settings))], {}

    def store(self, name):
        self.call("POST", f"/hub/api/users/{name}", headers={"Authorization": f"token {TOKEN}"})

    def read(self, name):
        return self.call("GET", f"/hub/api/users/{name}", headers={"Authorization": f"token {TOKEN}"})


class Unleash(Application):
    driver = "node"
    FLAGS = "/api/admin/projects/default/features"
    ADMIN = f"*:*.{TOKEN}"

    def configure(self, uri):
        program = from_npm("unleash-server@6.10.1") / "node_modules/unleash-server/dist/server.js"
        return ["node", program], {
            "DATABASE_URL": uri,
            "HTTP_HOST": HOST,
            "HTTP_PORT": str(self.port),
            "INIT_ADMIN_API_TOKENS": self.ADMIN,
            "CHECK_VERSION": "false",
            "SEND_TELEMETRY": "false",
        }

    def store(self, name):
        self.call("POST", self.FLAGS, json={"name": name}, headers={"Authorization": self.ADMIN})

    def read(self, name):
        return self.call("GET", f"{self.FLAGS}/{name}", headers={"Authorization": self.ADMIN})


APPLICATIONS = (Gitea, JupyterHub, Keycloak, MLflow, Synapse, Unleash)

if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        for kind in APPLICATIONS:
            with contextlib.suppress(pytest.skip.Exception):  # the tests say what is missing
                kind(Path(folder)).configure(f"postgresql://unused:unused@{HOST}:1/unused")
