"""Real applications work on masked branches, and the receiver has no trace of their users."""

from __future__ import annotations

from contextlib import ExitStack

import pytest
import yaml

from tests.support.kube.tenant_objects import database_request, requests_path, secret_keys, wait_for_reason
from tests.support.safety import planted
from tests.system.e2e.applications.catalog import TOKEN, Gitea, JupyterHub
from tests.system.e2e.commands import done, pgherd

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.xdist_group("e2e-life"),
    pytest.mark.needs("processes"),
]

REVIEWS = {
    Gitea: {},
    JupyterHub: {
        "public.roles": {"name": "keep", "scopes": "keep"},
        "public.oauth_clients": {"identifier": "keep", "allowed_scopes": "keep"},
        "public.api_tokens": {"scopes": "keep"},
    },
}
"""The changes to each draft. JupyterHub looks these names up, and has JSON in text columns."""
USERS = 3


def drafted(place, cluster, database):
    ended = pgherd(place, "masking", cluster.name, "-d", database)
    assert (ended.returncode, "columns have no rule" in ended.stderr) == (1, True), ended.stderr
    return yaml.safe_load(ended.stdout)["spec"]["masking"][database]["tables"]


def users_of(application):
    if isinstance(application, Gitea):
        return [user["login"] for user in application.call("GET", "/api/v1/users/search?limit=50")["data"]]
    return [
        user["name"] for user in application.call("GET", "/hub/api/users", headers={"Authorization": f"token {TOKEN}"})
    ]


@pytest.mark.timeout(1200)
def test_applications_work_on_branches_without_their_users(shared, new_cluster, tmp_path):
    api, source, receiver = shared.api, new_cluster(), new_cluster()
    names = {kind: kind.__name__.lower() for kind in REVIEWS}
    source.create(numberOfInstances=1, users={"app": []}, databases=dict.fromkeys(names.values(), "app"))
    origin = {"namespace": api.namespace, "name": source.name}
    templates = {name: {"source": {**origin, "database": name}} for name in names.values()}
    receiver.create(numberOfInstances=1, tenants={"namespaces": [api.namespace]})
    source.wait_settled(members=1)
    values, masking = [], {}

    with ExitStack() as stack:

        def started(kind, folder, uri):
            (tmp_path / folder).mkdir(exist_ok=True)
            application = kind(tmp_path / folder)
            stack.callback(application.stop)
            application.start(uri)
            application.check(f"its start in {folder}")
            return application

        for kind, name in names.items():
            uri = done(shared, "connect", source.name, f"--dbname={name}", "--print=uri", "--with-password").strip()
            production = started(kind, "production", uri)
            for _ in range(USERS):
                values.append(planted.value())
                production.store(values[-1])
            production.stop()
            draft = drafted(shared, source, name)
            tables = {table: rules | REVIEWS[kind].get(table, {}) for table, rules in draft.items()}
            masking[name] = {"receivers": [f"{api.namespace}/{receiver.name}"], "tables": tables}
        source.change(masking=masking)
        receiver.change(templates=templates)

        for kind, name in names.items():
            assert "each column" in done(shared, "masking", source.name, "-d", name)
            request = database_request(f"{api.namespace}/{name}", f"{api.namespace}/{receiver.name}", **{"from": name})
            api.call("POST", requests_path(api), request)
            stack.callback(api.call, "DELETE", f"{requests_path(api)}/{name}")
            wait_for_reason(api, name)
            keys = secret_keys(api, f"{name}-postgres")
            branch = started(kind, "branch", keys["uri"].replace(f"@{keys['host']}", f"@{receiver.service_address()}"))
            users = users_of(branch)
            assert len(users) == USERS + 2, "it has the masked users, and one of each start"
            assert all(user in str(branch.read(user)) for user in users)
            branch.stop()
        receiver.ask("SELECT pg_switch_wal()")
        assert planted.traces(shared, receiver, values, source) == []

    clone = new_cluster()
    clone.create(numberOfInstances=1, users={"app": []}, databases={}, clone={"cluster": source.name})
    clone.wait_settled(members=1)
    found = planted.traces(shared, clone, values)
    assert [one for one in values if not any(one in trace for trace in found)] == [], "a plain clone has them all"
