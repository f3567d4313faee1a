"""Archived clusters whose rows were destroyed, and their restore in place."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from pgarchive.archive import backups, open_archive
from pgherd_instance.config.wal_environment import BUCKETS_DIRECTORY
from tests.pgherd_instance.jobs.upgrade.upgrades import archives, job_program
from tests.pgherd_instance.pods import Pod, Pods, wait

MAJOR = 18


def archived(pods: Pods, scope: str, members: int, **variables: str) -> tuple[list[Pod], Mapping[str, str]]:
    """Return members that have a base backup, and the variables of their archive."""
    variables = {**pods.archive(scope), "KUBERNETES_USE_CONFIGMAPS": "true", **variables}
    made = [pods.make(f"{scope}-{number}", MAJOR, **variables) for number in range(members)]
    for pod in made:
        pod.start()
        wait(f"{made[0].name} leads", made[0].is_primary, made[0])
    place = {"WALG_FILE_PREFIX": f"{variables[BUCKETS_DIRECTORY]}/spilo/{scope}/wal/{MAJOR}"}
    wait("there is a backup", lambda: Path(place["WALG_FILE_PREFIX"]).is_dir() and backups(open_archive(place)), *made)
    for pod in made[1:]:
        wait(f"{pod.name} streams", pod.is_streaming, pod)
    return made, place


def spoiled(pod: Pod) -> str:
    """Write rows and later destroy them. Return an archived point in time between the two."""
    pod.sql("CREATE TABLE kept AS SELECT generate_series(1, 20000) AS id")
    moment = pod.sql("SELECT to_json(clock_timestamp())").strip('"')
    pod.sql("DELETE FROM kept", "CREATE TABLE later AS SELECT 1 AS n")
    archives(pod)
    return moment


def restore_to(pod: Pod, moment: str, members: int = 1, *options: str) -> None:
    pod.run(f"PGVERSION={MAJOR}", *job_program(pod), str(members), "--past", moment, *options)


def rows(pod: Pod) -> str:
    return pod.sql("SELECT count(*) FROM kept")


def damage(data: Path) -> None:
    """Damage the data so that no server starts."""
    with (data / "postgresql.auto.conf").open("a") as file:
        file.write("shared_preload_libraries = 'no_such_library'\n")


def name_data(pods: Pods, scope: str, identifier: str) -> None:
    """Record the data's identifier as the operator does."""
    body = {"metadata": {"annotations": {"initialize": identifier}}}
    pods.api.call("PATCH", f"configmaps/{scope}-config", body)
