"""Pods of small shell programs: their environment, lifecycle and status."""

from __future__ import annotations

import os
import signal
from pathlib import Path

import psutil
import pytest

from localkube.api import LogOptions, Status
from localkube.node import processes
from tests.support.host import orphans
from tests.support.kube.local_machine import EVERY_WAY, LocalMachine, all_of, local_machine

pytestmark = pytest.mark.system


def state(machine: LocalMachine, pod: str) -> str:
    """running, terminated, or the reason for waiting."""
    found = machine.container(pod)["state"]
    return str(found["waiting"]["reason"]) if "waiting" in found else next(iter(found))


async def test_environment() -> None:
    async with local_machine() as machine:
        data = {"user": "zalando", "password": "tops3cret"}
        machine.api.create("secrets", {"metadata": {"name": "s"}, "stringData": data})
        machine.api.create("configmaps", {"metadata": {"name": "c"}, "data": {"A": "1", "B": "2"}})
        env = [
            {"name": "PLAIN", "value": "$(HOSTNAME)-$(PX_A)-$$(PX_A)-$(UNKNOWN)"},
            {"name": "PASSWORD", "valueFrom": {"secretKeyRef": {"name": "s", "key": "password"}}},
            {"name": "MISSING", "valueFrom": {"secretKeyRef": {"name": "s", "key": "no", "optional": True}}},
            {"name": "LABEL", "valueFrom": {"fieldRef": {"fieldPath": "metadata.labels['team']"}}},
            {"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
            {"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}},
        ]
        machine.make_pod(
            "p",
            "env; echo args $0 $1; sleep 1000",
            args=["$(PX_B)", "two"],
            env=env,
            envFrom=[{"prefix": "PX_", "configMapRef": {"name": "c"}}],
            metadata={"labels": {"team": "acid"}},
        )
        lines = set((await machine.logged("p", "args")).splitlines())
        address = machine.pod("p")["status"]["podIP"]
        assert {
            "PLAIN=p-1-$(PX_A)-$(UNKNOWN)",
            "PASSWORD=tops3cret",
            "LABEL=acid",
            f"IP={address}",
            f"PGHERD_LISTEN_ADDRESS={address}",
            f"PGHERD_POD_ROOT={machine.root('p', 'c')}",
            "NODE=localkube",
            "PX_B=2",
            "args 2 two",
        } <= lines
        assert not any(line.startswith("MISSING=") for line in lines)


async def test_an_image_names_services_and_folders() -> None:
    """There is no DNS, and a pod's own folder is deleted with it."""
    image = {"command": ["sh"], "services": ["PGHOST"], "folders": {"KEPT": "kept"}}
    async with local_machine(images={"test/python": image}) as machine:
        script = 'echo "$PGHOST" > "$KEPT/host"; sleep 1000'
        machine.make_pod("p", script, env=[{"name": "PGHOST", "value": "db"}])
        await machine.until("it waits for the service", lambda: state(machine, "p") == "CreateContainerConfigError")
        assert machine.container("p")["state"]["waiting"]["message"] == 'service "db" not found'
        service = machine.api.create("services", {"metadata": {"name": "db"}, "spec": {"ports": [{"port": 5432}]}})
        file = machine.settings.home / "kept/host"
        await machine.until("it has the address", lambda: file.exists() and file.read_text().endswith("\n"))
        assert file.read_text().strip() == service["spec"]["clusterIP"]


async def test_the_variables_of_a_container_win_over_those_of_its_image() -> None:
    image = {"command": ["sh"], "env": {"A": "image", "B": "image"}, "folders": {"KEPT": "kept"}}
    async with local_machine(images={"test/python": image}) as machine:
        machine.make_pod("p", 'echo "$A $B" > "$KEPT/seen"; sleep 1000', env=[{"name": "B", "value": "container"}])
        file = machine.settings.home / "kept/seen"
        await machine.until("it has written them", lambda: file.exists() and file.read_text().endswith("\n"))
        assert file.read_text() == "image container\n"


async def test_missing_inputs_of_a_container_are_reported_and_awaited() -> None:
    async with local_machine() as machine:
        need = [{"name": "S", "valueFrom": {"secretKeyRef": {"name": "late", "key": "k"}}}]
        machine.make_pod("p", "echo have $S; sleep 1000", env=need)
        await machine.until("it waits", lambda: state(machine, "p") == "CreateContainerConfigError")
        assert machine.container("p")["state"]["waiting"]["message"] == 'secret "late" not found'
        assert machine.pod("p")["status"]["phase"] == "Pending"
        machine.api.create("secrets", {"metadata": {"name": "late"}, "stringData": {"k": "v"}})
        await machine.logged("p", "have v")


async def test_an_image_that_is_not_a_local_program() -> None:
    async with local_machine() as machine:
        machine.make_pod("p", "true", image="docker.io/library/postgres:17")
        await machine.until("pull fails", lambda: state(machine, "p") == "ErrImagePull")
        message = machine.container("p")["state"]["waiting"]["message"]
        assert "docker.io/library/postgres:17" in message
        assert "test/patroni, test/python" in message
        await machine.until("back-off", lambda: state(machine, "p") == "ImagePullBackOff")


async def test_volumes_follow_their_objects() -> None:
    async with local_machine() as machine:
        machine.api.create("secrets", {"metadata": {"name": "s"}, "stringData": {"a": "1", "b": "2"}})
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        machine.api.create("persistentvolumeclaims", {"metadata": {"name": "data"}, "spec": claim})
        volumes = [
            {"name": "secret", "secret": {"secretName": "s", "defaultMode": 0o400}},
            {"name": "some", "secret": {"secretName": "s", "items": [{"key": "b", "path": "deep/file"}]}},
            {"name": "data", "persistentVolumeClaim": {"claimName": "data"}},
            {"name": "shm", "emptyDir": {"medium": "Memory"}},
        ]
        mounts = [
            {"name": "secret", "mountPath": "/etc/secret"},
            {"name": "some", "mountPath": "/some"},
            {"name": "data", "mountPath": "/home/postgres/pgdata"},
            {"name": "data", "mountPath": "/sub", "subPath": "inner/part"},
            {"name": "shm", "mountPath": "/dev/shm"},
        ]
        script = (
            "cd $PGHERD_POD_ROOT; cat etc/secret/a some/deep/file; cat var/run/secrets/*/*/namespace;"
            "echo x > sub/f && cat home/postgres/pgdata/inner/part/f; echo y > dev/shm/y; echo end; sleep 1000"
        )
        machine.make_pod("p", script, volumeMounts=mounts, spec={"volumes": volumes})
        assert (await machine.logged("p", "end")).split() == ["12defaultx", "end"]
        file = machine.root("p", "c") / "etc/secret/a"
        assert file.stat().st_mode & 0o777 == 0o400
        change = {"data": {"a": "bmV3", "b": None}}
        machine.api.patch("secrets", "default", "s", change)
        await machine.until("the file follows", lambda: file.read_text() == "new")
        folders = list((machine.settings.home / "claims").glob("default_data_*"))
        machine.api.delete("persistentvolumeclaims", "default", "data")
        machine.api.delete("pods", "default", "p", grace=0)
        await machine.until("the claim's folder goes with it", lambda: not folders[0].exists())


async def test_a_sub_path_keeps_its_content_until_the_container_restarts() -> None:
    async with local_machine() as machine:
        machine.api.create("secrets", {"metadata": {"name": "s"}, "stringData": {"a": "old"}})
        volume = {"name": "s", "secret": {"secretName": "s", "items": [{"key": "a", "path": "deep/a"}]}}
        mounts = [
            {"name": "s", "mountPath": "/whole"},
            {"name": "s", "mountPath": "/etc/file", "subPath": "deep/a"},
            {"name": "s", "mountPath": "/folder", "subPath": "deep"},
        ]
        script = "cd $PGHERD_POD_ROOT; echo started; until rm restart 2>/dev/null; do sleep 0.1; done"
        machine.make_pod("p", script, volumeMounts=mounts, spec={"volumes": [volume]})
        await machine.logged("p", "started")
        root = machine.root("p", "c")

        def parts() -> list[str]:
            return [(root / path).read_text() for path in ("etc/file", "folder/a")]

        machine.api.patch("secrets", "default", "s", {"data": {"a": "bmV3"}})
        await machine.until("the volume follows", lambda: (root / "whole/deep/a").read_text() == "new")
        assert parts() == ["old", "old"]
        (root / "restart").touch()
        await machine.until("it has restarted", lambda: machine.container("p")["restartCount"] == 1)
        assert parts() == ["new", "new"]


async def test_logs() -> None:
    async with local_machine() as machine:
        machine.make_pod("p", "for i in 1 2 3 4 5; do echo line $i; done; sleep 1000")
        await machine.logged("p", "line 5")
        assert await machine.logs("p", tail=2) == "line 4\nline 5\n"
        assert await machine.logs("p", tail=0) == ""
        with pytest.raises(Status) as refusal:
            await machine.logs("p", previous=True)
        assert refusal.value.code == 400


async def test_following_a_log_ends_with_the_container() -> None:
    async with local_machine() as machine:
        script = "echo one; while ! test -e $PGHERD_POD_ROOT/go; do sleep 0.1; done; echo two"
        machine.make_pod("p", script, spec={"restartPolicy": "Never"})
        await machine.logged("p", "one")
        seen: list[bytes] = []
        async for chunk in machine.agent.logs("default", "p", "c", LogOptions(follow=True)):
            seen.append(chunk)
            (machine.root("p", "c") / "go").touch()
        assert b"".join(seen) == b"one\ntwo\n"
        await machine.until("it has succeeded", lambda: machine.pod("p")["status"]["phase"] == "Succeeded")


async def test_crash_loop() -> None:
    async with local_machine() as machine:
        machine.make_pod("p", "echo run; echo no disk >dev/termination-log; exit 3")
        await machine.until("back-off", lambda: state(machine, "p") == "CrashLoopBackOff")
        status = machine.container("p")
        assert status["restartCount"] == 1
        assert status["lastState"]["terminated"]["exitCode"] == 3
        assert status["lastState"]["terminated"]["reason"] == "Error"
        assert status["lastState"]["terminated"]["message"] == "no disk\n"
        assert await machine.logs("p", previous=True) == "run\n"
        reasons = {event["reason"] for event in machine.api.list("events")}
        assert {"Scheduled", "Pulled", "Created", "Started", "BackOff"} <= reasons


@pytest.mark.parametrize(
    ("policy", "code", "phase", "restarts"),
    [("Never", 0, "Succeeded", 0), ("Never", 4, "Failed", 0), ("OnFailure", 0, "Succeeded", 0)],
)
async def test_phases_of_pods_that_end(policy: str, code: int, phase: str, restarts: int) -> None:
    async with local_machine() as machine:
        machine.make_pod("p", f"exit {code}", spec={"restartPolicy": policy})
        await machine.until(phase, lambda: machine.pod("p")["status"]["phase"] == phase)
        assert machine.container("p")["restartCount"] == restarts
        assert machine.container("p")["state"]["terminated"]["exitCode"] == code
        await machine.cluster.restart()
        await machine.until("it stays", lambda: machine.pod("p")["status"]["phase"] == phase)


async def test_a_missing_program() -> None:
    async with local_machine() as machine:
        machine.make_pod("p", "", command=["no-such-program"], spec={"restartPolicy": "Never"})
        await machine.until("it fails", lambda: machine.pod("p")["status"]["phase"] == "Failed")
        ended = machine.container("p")["state"]["terminated"]
        assert (ended["reason"], ended["exitCode"]) == ("StartError", 128)


async def test_init_containers_run_first_and_in_order() -> None:
    async with local_machine() as machine:
        claim = [{"name": "v", "mountPath": "/v"}]

        def init(name: str) -> dict[str, object]:
            script = f"echo {name} >> $PGHERD_POD_ROOT/v/order"
            return {"name": name, "image": "test/python", "command": ["sh", "-c", script], "volumeMounts": claim}

        machine.make_pod(
            "p",
            "cat $PGHERD_POD_ROOT/v/order; echo end; sleep 1000",
            volumeMounts=claim,
            spec={"initContainers": [init("a"), init("b")], "volumes": [{"name": "v", "emptyDir": {}}]},
        )
        assert (await machine.logged("p", "end")).split() == ["a", "b", "end"]


@EVERY_WAY
async def test_the_end_of_a_pod(namespaces: bool) -> None:
    """Processes get SIGTERM first. Those that ignore it or have detached get SIGKILL."""
    async with local_machine(namespaces=namespaces) as machine:
        script = "trap 'echo term' TERM; setsid sh -c 'sleep 1000 & sleep 1001' & while :; do sleep 0.2; done"
        machine.make_pod("p", f"{script}", spec={"terminationGracePeriodSeconds": 3})
        await machine.running("p")
        await machine.until("its children run", lambda: len(all_of(machine, "p")) >= 4)
        pids = all_of(machine, "p")
        log = machine.root("p", "c").parent / ".logs/c.0.log"
        machine.api.delete("pods", "default", "p")
        await machine.until("SIGTERM has come", lambda: "term" in log.read_text())
        assert machine.pod("p")["metadata"]["deletionTimestamp"]
        await machine.until("the object is gone", lambda: not machine.api.list("pods"))
        assert not {pid for pid in pids if processes.is_running(pid)}
        assert not list((machine.settings.home / "pods").iterdir())


WAITS_FOR_SIGNALS = """exec python3 -c '
import signal
import socket
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
print("begun", flush=True)
signal.sigwait([signal.SIGTERM])
print("asked", flush=True)
'"""


@pytest.mark.parametrize(
    "script",
    ["echo begun; sleep 1; trap 'echo asked; exit 7' TERM; while :; do sleep 0.1; done", WAITS_FOR_SIGNALS],
    ids=["late", "waits"],
)
async def test_a_young_program_is_asked_to_end_when_it_listens(script: str) -> None:
    """It is process 1, for which the kernel discards the signal until a handler exists."""
    async with local_machine() as machine:
        machine.make_pod("p", script, spec={"terminationGracePeriodSeconds": 600})
        await machine.logged("p", "begun")
        # The file is deleted with the pod.
        with (machine.root("p", "c").parent / ".logs/c.0.log").open() as log:
            machine.api.delete("pods", "default", "p")
            await machine.until("it is gone", lambda: not machine.api.list("pods"))
            assert "asked" in log.read()


async def test_a_program_that_waits_for_signals_is_asked_to_end(monkeypatch: pytest.MonkeyPatch) -> None:
    """A database pod's supervisor does this. The kernel shows such a signal as neither caught nor blocked."""
    monkeypatch.setattr(processes, "START_SECONDS", 600)
    program = "import signal as s; s.pthread_sigmask(s.SIG_BLOCK, [15]); print('waits', flush=True); s.sigwait([15])"
    async with local_machine() as machine:
        script = f'exec /usr/bin/env python3 -c "{program}"'
        machine.make_pod("p", script, spec={"terminationGracePeriodSeconds": 600})
        await machine.logged("p", "waits")
        machine.api.delete("pods", "default", "p")
        await machine.until("it is gone", lambda: not machine.api.list("pods"))


@EVERY_WAY
async def test_a_killed_shim_takes_its_container_along(namespaces: bool) -> None:
    async with local_machine(namespaces=namespaces) as machine:
        machine.make_pod("p", "setsid sleep 1000 & sleep 1001")
        await machine.running("p")
        await machine.until("both run", lambda: len(all_of(machine, "p")) >= 3)
        pids = all_of(machine, "p")
        machine.cluster.faults.add("hold-restart", name="p")
        os.kill(min(pids), signal.SIGKILL)
        await machine.until("its end is seen", lambda: state(machine, "p") == "terminated")
        assert not {pid for pid in pids if processes.is_running(pid)}
        machine.cluster.faults.clear()
        await machine.until("it runs again", lambda: machine.container("p")["restartCount"] == 1)


async def test_force_deletion_kills_at_once_and_the_next_of_the_name_waits() -> None:
    async with local_machine() as machine:
        machine.make_pod("p", "trap '' TERM; while :; do sleep 0.1; done")
        await machine.running("p")
        pids = all_of(machine, "p")
        machine.api.delete("pods", "default", "p", grace=0)
        machine.make_pod("p", "echo second; sleep 1000")
        await machine.logged("p", "second")
        assert not {pid for pid in pids if processes.is_running(pid)}


@EVERY_WAY
async def test_exec(namespaces: bool) -> None:
    async with local_machine(namespaces=namespaces) as machine:
        machine.make_pod("p", "sleep 1000", env=[{"name": "MINE", "value": "yes"}], workingDir="/work")
        await machine.running("p")
        code, output = await machine.run("p", "sh", "-c", "echo $MINE; pwd; id -u; echo e >&2; exit 7")
        root = machine.root("p", "c")
        owner = (root / "work").stat().st_uid
        assert (code, output.split()) == (7, ["yes", str(root / "work"), str(owner), "e"])
        assert owner != 0
        session = await machine.agent.exec("default", "p", "c", ["cat"], tty=False, stdin=True)
        await session.write(b"through\n")
        await session.close_stdin()
        assert [chunk async for chunk in session.stdout()] == [b"through\n"]
        assert await session.wait() == 0
        session = await machine.agent.exec("default", "p", "c", ["sh"], tty=True, stdin=True)
        await session.resize(99, 33)
        await session.write(b"tty; stty size; exit 5\n")
        output = b"".join([chunk async for chunk in session.stdout()]).decode()
        assert "/dev/pts/" in output
        assert "33 99" in output
        assert await session.wait() == 5
        session = await machine.agent.exec("default", "p", "c", ["sleep", "4242"], tty=False, stdin=False)
        await machine.until("it runs", lambda: any("4242" in line for line in command_lines(machine, "p")))
        await session.kill()
        await machine.until("it is gone", lambda: not any("4242" in line for line in command_lines(machine, "p")))


async def test_a_pod_stops_after_an_exec_command_was_killed() -> None:
    orphans.adopt()
    async with local_machine() as machine:
        script = "trap 'exit 0' TERM; echo up; while :; do sleep 0.1; done"
        machine.make_pod("p", script, spec={"terminationGracePeriodSeconds": 3600})
        await machine.logged("p", "up")
        session = await machine.agent.exec("default", "p", "c", ["cat"], tty=False, stdin=True)
        await session.write(b"in\n")
        assert await anext(session.stdout()) == b"in\n"
        # Otherwise nsenter may still reap the command, depending on which of them dies first.
        processes.send(parent := session.process.pid, signal.SIGSTOP)
        await machine.until("nsenter is suspended", lambda: psutil.Process(parent).status() == psutil.STATUS_STOPPED)
        command = processes.first_child(parent, 1)
        await session.kill()
        assert not psutil.pid_exists(command), "the command was left to the machine's PID 1"
        machine.api.delete("pods", "default", "p")
        await machine.until("the pod is gone", lambda: not machine.api.list("pods"))


def command_lines(machine: LocalMachine, pod: str) -> list[str]:
    lines = []
    for pid in all_of(machine, pod):
        try:
            lines.append(Path(f"/proc/{pid}/cmdline").read_text())
        except OSError:
            continue
    return lines


async def test_probes() -> None:
    async with local_machine() as machine:

        def when(file: str, failures: int) -> dict[str, object]:
            return {"httpGet": {"path": file, "port": 8080}, "periodSeconds": 1, "failureThreshold": failures}

        machine.make_pod(
            "p",
            "cd $PGHERD_POD_ROOT; touch alive; exec python3 -m http.server 8080 --bind $PGHERD_LISTEN_ADDRESS",
            readinessProbe=when("ready", 1),
            livenessProbe=when("alive", 5),
        )
        await machine.running("p")
        root = machine.root("p", "c")

        def ready() -> str:
            return next(str(c["status"]) for c in machine.pod("p")["status"]["conditions"] if c["type"] == "Ready")

        assert ready() == "False"
        (root / "ready").touch()
        await machine.until("ready", lambda: ready() == "True")
        (root / "ready").unlink()
        await machine.until("unready", lambda: ready() == "False")
        restarts = machine.container("p")["restartCount"]
        (root / "alive").unlink()
        await machine.until("restarted", lambda: machine.container("p")["restartCount"] > restarts)
        reasons = {event["reason"] for event in machine.api.list("events")}
        assert {"Unhealthy", "Killing"} <= reasons


async def test_features_of_real_clusters_only_are_reported() -> None:
    async with local_machine() as machine:
        machine.make_pod("p", "sleep 1000", startupProbe={"tcpSocket": {"port": 80}})
        await machine.until("said", lambda: state(machine, "p") == "CreateContainerConfigError")


async def test_a_pod_deleted_before_it_could_start() -> None:
    async with local_machine() as machine:
        volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "never"}}]
        mounts = [{"name": "data", "mountPath": "/data"}]
        machine.make_pod("unbound", "sleep 1", volumeMounts=mounts, spec={"volumes": volumes})
        machine.make_pod("at-once", "sleep 1000")
        machine.api.delete("pods", "default", "at-once")
        await machine.until("it waits", lambda: "FailedMount" in {e["reason"] for e in machine.api.list("events")})
        machine.api.delete("pods", "default", "unbound")
        await machine.until("both are gone", lambda: not machine.api.list("pods"))
