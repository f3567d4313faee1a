"""Operations that keep the data: members, faults, passwords, parameters, poolers and the operator itself."""

from __future__ import annotations

import json
import time
from collections.abc import Callable

from tests.support.platform.company import DISRUPTED, disrupted
from tests.support.platform.company_admission import mirrored
from tests.support.platform.localkube_platform import IMAGE
from tests.support.platform.platforms import broken_invariants, eventually
from tests.system.random_user.application import ROLE
from tests.system.random_user.auditor import patroni_of
from tests.system.random_user.catalog import alone, operation, replicated, running, without_previous_data
from tests.system.random_user.checks import refused, true_forecast, wait_until_healthy
from tests.system.random_user.team import Team
from tests.system.random_user.versions import CHECKOUT, install

MOST_MEMBERS = 3
SECRET_TEMPLATES = ("{username}.{cluster}.credentials.{tprkind}.{tprgroup}", "{cluster}.{username}.login")


def synchronous(team: Team) -> bool:
    return bool(patroni_of(team.spec)["synchronous_mode"])


# --- members ----------------------------------------------------------------------------------------------------------


def _scale(team: Team, members: int) -> None:
    with true_forecast(team):
        team.pgherd("scale", team.name, members, "--yes")


@operation(lambda team: team.members < MOST_MEMBERS)
def scale_up(team: Team) -> None:
    _scale(team, team.members + 1)


def may_shrink(team: Team) -> bool:
    """True unless the cluster has one member, or data with unique rows may be set aside."""
    if team.is_hibernated:
        return team.members > 1 and team.previous is None
    previous = team.previous_data()
    return team.members > 1 and (previous is None or int(previous.version) < team.version)


@operation(may_shrink)
def scale_down(team: Team) -> None:
    _scale(team, team.members - 1)


@operation(running)
def hibernate(team: Team) -> None:
    team.pgherd("hibernate", team.name, "--yes")


@operation(lambda team: team.is_hibernated, weight=8)
def wake(team: Team) -> None:
    team.pgherd("wake", team.name, "--yes")


def shrink_volumes(team: Team) -> str:
    """Declare smaller volumes, and return their size."""
    size = f"{int(team.spec['volume']['size'].removesuffix('Mi')) - 10}Mi"
    team.set(f"volume.size={size}")
    return size


@operation(replicated, without_previous_data)
def move(team: Team) -> None:
    size = shrink_volumes(team)
    team.operate("move")
    for pod in team.cluster.pods():
        claim = team.cluster.children("persistentvolumeclaims")[f"pgdata-{pod}"]
        assert claim["spec"]["resources"]["requests"]["storage"] == size


@operation(replicated)
def rebuild(team: Team) -> None:
    team.operate("rebuild", team.cluster.replicas()[-1])


@operation(replicated, weight=1.5)
def switchover(team: Team) -> None:
    primary = team.cluster.primary()
    team.operate("switchover")
    eventually(lambda: team.cluster.primary() not in ("", primary), "another member is the primary")


@operation(running, weight=0.5)
def restart(team: Team) -> None:
    team.operate("restart")


# --- faults -----------------------------------------------------------------------------------------------------------


def _kill(team: Team, *pods: str) -> None:
    team.transcript.add(f"kill all processes of {', '.join(pods)}")
    for pod in pods:
        team.machine.kill_pod(pod)


def _restarts(team: Team) -> int:
    return sum(pod["status"]["containerStatuses"][0]["restartCount"] for pod in team.cluster.pods().values())


def _kill_and_wait(team: Team, *pods: str) -> None:
    before = _restarts(team)
    _kill(team, *pods)
    eventually(lambda: _restarts(team) >= before + len(pods), "the killed containers start again")


@operation(replicated, weight=1.5)
def failover(team: Team) -> None:
    """Kill the primary and keep it down. Asynchronous replication may leave the last commits on that member."""
    primary, ledger = team.cluster.primary(), team.application.ledger
    with team.machine.staying_dead(primary):
        begin = time.time()
        _kill(team, primary)
        team.application.wait_for_write()
    if not synchronous(team):
        team.may_diverge = True
        end = time.time()
        during = ledger.snapshot(begin - 1, end)
        ledger.replace(during, during, ledger.expected(), team.rows())


@operation(running, lambda team: team.members == 3 and patroni_of(team.spec)["synchronous_mode"] is True)
def manual_failover(team: Team) -> None:
    """Kill the primary and its synchronous standby, and promote the last member, which may lack the last commits."""
    cluster, ledger = team.cluster, team.application.ledger
    roles = {member["role"]: member["name"] for member in cluster.patroni(cluster.primary())["members"]}
    with team.machine.staying_dead(roles["leader"]), team.machine.staying_dead(roles["sync_standby"]):
        begin = time.time()
        _kill(team, roles["sync_standby"], roles["leader"])
        eventually(lambda: "pgherd failover" in cluster.condition("Ready")["message"], "the status names the fix")
        team.pgherd("failover", team.name, "--to", roles["replica"], "--yes")
        team.application.wait_for_write()
    team.may_diverge = True
    during = ledger.snapshot(begin - 1, time.time())
    ledger.replace(during, during, ledger.expected(), team.rows())
    # With etcd, the watcher of invariants cannot see that a user has chosen this member.
    broken = [text for text in broken_invariants() if not text.endswith("had every commit")]
    assert not broken, "; ".join(broken)


@operation(replicated, weight=0.5)
def kill_replica(team: Team) -> None:
    _kill_and_wait(team, team.cluster.replicas()[0])


@operation(running, lambda team: synchronous(team) or team.members == 1)
def kill_all(team: Team) -> None:
    _kill_and_wait(team, *team.cluster.pods())


def _delete_pod(team: Team, pod: str) -> None:
    uid = team.cluster.uids()[pod]
    team.transcript.add(f"kubectl delete pod {pod}")
    team.machine.api.call("DELETE", f"{team.cluster.core}/pods/{pod}")
    eventually(lambda: team.cluster.uids().get(pod, uid) != uid, f"{pod} is recreated")


@operation(running)
def delete_primary_pod(team: Team) -> None:
    _delete_pod(team, team.cluster.primary())


@operation(replicated, lambda team: team.machine.company, weight=0)
def drain(team: Team) -> None:
    """Taint the primary's node, and evict the pod once it is a replica. The platform decides when, not the team."""
    primary = team.cluster.primary()
    node = team.cluster.pods()[primary]["spec"]["nodeName"]
    team.transcript.add(f"kubectl taint node {node} {DISRUPTED['key']}:{DISRUPTED['effect']}")
    with disrupted(team.machine.api, node):
        eventually(lambda: team.cluster.primary() not in ("", primary), "the primary leaves the tainted node")
        _delete_pod(team, primary)


# --- passwords --------------------------------------------------------------------------------------------------------


@operation(running, alone)
def rotate(team: Team) -> None:
    before = team.route.login()
    team.operate("rotate", ROLE)
    assert team.route.login() != before


@operation(running, alone, weight=0.5)
def rotate_superuser(team: Team) -> None:
    team.operate("rotate", "postgres")


@operation(running, alone, weight=0.5)
def rotate_replication(team: Team) -> None:
    team.operate("rotate", "standby")


def _wait_for_pods(team: Team, what: str, is_current: Callable[[str], bool]) -> None:
    """Wait until the specs of all members, as JSON, are current."""
    for cluster in filter(None, (team.cluster, team.standby)):
        eventually(lambda one=cluster: all(is_current(json.dumps(pod["spec"])) for pod in one.pods().values()), what)


@operation()
def change_secret_template(team: Team) -> None:
    (template,) = set(SECRET_TEMPLATES) - {team.route.secret_template}
    before = team.route.login()
    team.configure(kubernetes={"secret_name_template": template})
    team.reroute(secret_template=template)
    assert eventually(team.route.login, "the renamed Secret exists") == before, "the password has changed"
    is_default = template == SECRET_TEMPLATES[0]
    _wait_for_pods(team, "all pods use the renamed Secrets", lambda spec: (".credentials." in spec) == is_default)


# --- parameters -------------------------------------------------------------------------------------------------------


def set_parameter(team: Team, name: str, value: str) -> None:
    with true_forecast(team):
        team.set(f"postgresql.parameters.{name}={value}")
        if running(team):
            eventually(lambda: team.route.ask(f"SHOW {name}") == value, f"the primary has {name} = {value}")


def _toggle(team: Team, name: str, one: str, other: str) -> None:
    set_parameter(team, name, other if str(team.spec["postgresql"]["parameters"].get(name)) == one else one)


@operation(weight=0.5)
def change_work_mem(team: Team) -> None:
    _toggle(team, "work_mem", "8MB", "6MB")


@operation(alone)
def change_max_connections(team: Team) -> None:
    """Needs restarts, in an order that depends on whether the value rises or falls."""
    _toggle(team, "max_connections", "120", "90")


@operation(running, weight=0.3)
def refused_parameter(team: Team) -> None:
    refused(team, "set", team.name, "postgresql.parameters.max_wal_size=2MB", fix="at least")


@operation(running)
def unstartable_parameter(team: Team) -> None:
    """Commit a parameter that prevents a start, restart the cluster, and revert the commit."""
    team.patch(postgresql={"parameters": {"shared_preload_libraries": "no_such_library"}})
    eventually(lambda: "no_such_library" in json.dumps(team.cluster.resource["status"]), "the status names the value")
    team.operate("restart")
    team.application.wait_for_write()
    team.patch(postgresql={"parameters": {"shared_preload_libraries": None}})


# --- poolers ----------------------------------------------------------------------------------------------------------


def pooler_of(team: Team) -> str:
    spec = team.spec
    if not spec.get("enableConnectionPooler"):
        return "off"
    return "sidecar" if spec.get("connectionPooler", {}).get("sidecar") else "pods"


def _start_pooler(team: Team, *, sidecar: bool) -> None:
    with true_forecast(team):
        team.set("enableConnectionPooler=true", f"connectionPooler.sidecar={json.dumps(sidecar)}")
    team.reroute(service="-pooler")


@operation(lambda team: pooler_of(team) != "pods")
def pooler_on(team: Team) -> None:
    _start_pooler(team, sidecar=False)


@operation(lambda team: pooler_of(team) != "sidecar", weight=0.7)
def pooler_sidecar(team: Team) -> None:
    _start_pooler(team, sidecar=True)


@operation(lambda team: pooler_of(team) != "off", weight=0.7)
def pooler_off(team: Team) -> None:
    team.reroute(service="")
    if running(team):
        team.application.wait_for_write()
    with true_forecast(team):
        team.set("enableConnectionPooler=false")


# --- the operator -----------------------------------------------------------------------------------------------------


@operation(weight=0.7)
def update_pgherd(team: Team) -> None:
    """Install this checkout under a new image tag. The operator must not restart a pod before it knows the tag."""
    image, pods = f"{IMAGE}{next(team.numbers)}", team.cluster.uids()
    team.transcript.add("install the operator of this checkout")
    install(team.machine, CHECKOUT)
    team.source = CHECKOUT
    eventually(team.machine.leads, "the new operator leads")
    if running(team):
        team.machine.wait_idle()
        wait_until_healthy(team.cluster)
    assert team.cluster.uids() == pods, "the new operator restarted pods although their image is the same"
    team.configure(docker_image=image)
    admitted = mirrored(image) if team.machine.company else image
    _wait_for_pods(team, "all pods have the new image", lambda spec: f'"{admitted}"' in spec)
