"""The database image in a restricted pod, and started as root like Spilo.

Each test runs the pod runtime, Patroni and PostgreSQL in a container of the built image.
"""

from __future__ import annotations

import contextlib
import os
import secrets
from pathlib import Path

import pytest

from tests.pgherd_instance.api_server import ApiServer
from tests.system.images.containers import Container, Security, mounted, run
from tests.system.images.postgres_pods import (
    ENTRYPOINT,
    NOTHING,
    RESTRICTED,
    ROOT,
    Member,
    for_group,
    lives,
    majors,
    pod,
    sql,
)


@pytest.fixture
def volume(tmp_path: Path) -> Path:
    """A new volume that root owns, as with most storage classes."""
    made = tmp_path / "volume"
    made.mkdir()
    (made / "lost+found").mkdir(mode=0o700)
    return made


def test_a_restricted_pod_with_any_user_id(api: ApiServer, postgres_root: Path, tmp_path: Path, volume: Path) -> None:
    """The pod has no root, capabilities or privilege escalation. Its root is read-only, and its user ID has no name."""
    for_group(volume, 103)
    with pod(api, postgres_root, tmp_path / "pod", RESTRICTED, volume) as container:
        container.start(*ENTRYPOINT)
        lives(container)
        for program in ("patroni", "/bin/postgres"):
            status = container.status(program)
            assert set(status["Uid"].split()) == {"10001"}
            assert (status["CapEff"], status["CapBnd"], status["NoNewPrivs"]) == (NOTHING, NOTHING, "1")
        assert container.exec("whoami") == "postgres"
        container.wait("patronictl shows the leader", lambda: "Leader" in container.exec("patronictl", "list"))
        assert (volume / "pgroot/data").stat().st_uid == 10001
        scrape = (
            "import os, urllib.request as r; print(r.urlopen(f'http://{os.environ[\"POD_IP\"]}:8080/metrics').read())"
        )
        container.wait("the sampler serves metrics", lambda: r"\npg_up 1" in container.exec("python3", "-c", scrape))
        assert '"message"' in container.log.read_text(), "PostgreSQL's log is on the standard output, as JSON"


@pytest.mark.parametrize("group", [0, 103])
def test_any_user_id_where_the_root_can_be_written(
    api: ApiServer, postgres_image: str, postgres_root: Path, tmp_path: Path, volume: Path, group: int
) -> None:
    """This happens on OpenShift, where the group is 0, or with only spiloRunAsUser. Nothing is mounted at /run."""
    for_group(volume, 4711)
    any_user = Security(user=1000700, group=group, groups=(4711,), may_gain=False)
    with mounted(postgres_image) as own, pod(api, own, tmp_path / "pod", any_user, volume) as container:
        container.start(*ENTRYPOINT)
        lives(container)
        assert container.exec("whoami") == "postgres"


def test_a_pod_that_starts_as_root_hands_over_the_volume_and_drops_root(
    api: ApiServer, postgres_root: Path, tmp_path: Path, volume: Path
) -> None:
    (volume / "pgroot/pg_log").mkdir(parents=True)
    (volume / "pgroot/pg_log/old.csv").touch()
    os.chown(volume / "pgroot/pg_log/old.csv", 5555, 5555)
    outside = tmp_path / "outside"
    outside.touch()
    (volume / "pgroot/link").symlink_to(outside)
    with pod(api, postgres_root, tmp_path / "pod", ROOT, volume) as container:
        container.start(*ENTRYPOINT)
        lives(container)
        for program in ("patroni", "/bin/postgres"):
            status = container.status(program)
            assert set(status["Uid"].split()) == {"101"}
            assert set(status["Gid"].split()) == {"103"}
            assert set(status["Groups"].split()) == {"103", "4711"}, "fsGroup stays, root's group goes"
            assert {status[f"Cap{kind}"] for kind in ("Inh", "Prm", "Eff", "Bnd", "Amb")} == {NOTHING}
            assert status["NoNewPrivs"] == "1"
        for path in ("pgroot", "pgroot/data", "pgroot/pg_log/old.csv", "pgroot/data/PG_VERSION"):
            owner = (volume / path).stat()
            assert (owner.st_uid, owner.st_gid) == (101, 103), path
        assert outside.stat().st_uid == 0, "links are not followed"
        # kubectl exec runs as root, as in the Zalando image.
        assert container.exec("whoami") == "root"
        container.wait("patronictl shows the leader", lambda: "Leader" in container.exec("patronictl", "list"))


def test_root_without_the_capabilities_fails_with_a_fix(
    api: ApiServer, postgres_root: Path, tmp_path: Path, volume: Path
) -> None:
    with pod(api, postgres_root, tmp_path / "pod", Security(user=0, group=0), volume) as container:
        container.start(*ENTRYPOINT)
        assert container.ended() != 0
        assert "Set runAsUser to 101 (spiloRunAsUser)" in container.log.read_text()


def test_data_of_another_user_is_not_touched_and_named(
    api: ApiServer, postgres_root: Path, tmp_path: Path, volume: Path
) -> None:
    (volume / "pgroot/data").mkdir(parents=True)
    run("chown", "-R", "101:103", volume / "pgroot")
    run("chmod", "-R", "2770", volume)
    os.chown(volume, 0, 103)
    with pod(api, postgres_root, tmp_path / "pod", RESTRICTED, volume) as container:
        container.start(*ENTRYPOINT)
        assert container.ended() != 0
        assert "belongs to user 101, but the pod runs as user 10001" in container.log.read_text()


def test_a_second_member_follows_the_first(api: ApiServer, postgres_root: Path, tmp_path: Path) -> None:
    """Two complete pods: base backup, streaming, and a manual switchover from inside a pod."""
    with contextlib.ExitStack() as both:
        scope = f"image{secrets.token_hex(4)}"
        members = []
        for name in (f"{scope}-0", f"{scope}-1"):
            volume = tmp_path / f"volume of {name}"
            volume.mkdir()
            for_group(volume, 103)
            members.append(
                both.enter_context(pod(api, postgres_root, tmp_path / name, RESTRICTED, volume, Member(name)))
            )
        first, second = members
        first.start(*ENTRYPOINT)
        lives(first)
        second.start(*ENTRYPOINT)
        second.wait("the second streams", lambda: sql(second, "SELECT status FROM pg_stat_wal_receiver") == "streaming")
        sql(first, "INSERT INTO t VALUES (2)")
        second.wait("the row arrives", lambda: sql(second, "SELECT count(*) FROM t") == "2")
        switch = ("patronictl", "switchover", scope, "--candidate", f"{scope}-1", "--force")
        second.wait("a switchover is taken", lambda: "Successfully" in first.exec(*switch))
        second.wait("the second takes writes", lambda: sql(second, "SELECT pg_is_in_recovery()") == "f")
        assert sql(second, "INSERT INTO t VALUES (3)", "SELECT count(*) FROM t") == "3"
        first.wait("the first follows", lambda: sql(first, "SELECT count(*) FROM t") == "3")


def test_any_major_makes_a_cluster_without_a_password_file_entry(postgres_root: Path, tmp_path: Path) -> None:
    """initdb needs the user's name."""
    script = " && ".join(
        ["python3 -c 'from pgherd_instance.system.user import ensure; ensure()'"]
        + [
            f"/usr/lib/postgresql/{major}/bin/initdb -D /tmp/{major} >/dev/null 2>&1 && cat /tmp/{major}/PG_VERSION"
            for major in majors(postgres_root)
        ]
    )
    path = {"PATH": "/opt/pgherd/bin:/usr/bin:/bin", "LC_ALL": "C.UTF-8"}
    container = Container(postgres_root, tmp_path / "pod", RESTRICTED, path, temporary=("/run", "/tmp"))
    try:
        container.start("/bin/sh", "-c", script)
        assert container.ended() == 0, container.log.read_text()
        assert container.log.read_text().split() == majors(postgres_root)
    finally:
        container.end()
