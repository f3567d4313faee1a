"""A cluster gets a past, because its operator returns with a later clock."""

from __future__ import annotations

import base64
import subprocess

import psycopg
import pytest

from tests.support.host.tools import require
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import eventually, platform

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("processes")]

OPTIONS = {"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}, "backup_proof_schedule": "* * * * *"}


def move_to_day(place, day):
    library = subprocess.check_output(["faketime", "-m", "now", "printenv", "LD_PRELOAD"], text=True).strip()
    place.operator.stop()
    place.operator.environment |= {"LD_PRELOAD": library, "FAKETIME": f"+{day}d", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
    place.operator.start()


def login_of(cluster):
    (data,) = (one["data"] for name, one in cluster.children("secrets").items() if name.startswith("app."))
    return tuple(base64.b64decode(data[key]).decode() for key in ("username", "password"))


def rotate_on_day(place, cluster, day):
    """Return the login from before that day."""
    login = login_of(cluster)
    move_to_day(place, day)
    eventually(lambda: login_of(cluster) != login, "the login is rotated")
    return login


def test_an_old_proof_expires_and_a_late_rotation_keeps_the_login_in_use():
    require("faketime")
    with platform(OPTIONS) as place:
        place.operator.start()
        roles = {"users": {"zalando": [], "app": []}, "usersWithSecretRotation": ["app"]}
        cluster = Cluster(place.api, "acid-old").create(numberOfInstances=1, enableBackupProof=True, **roles)
        eventually(lambda: cluster.condition("BackupProved").get("status") == "True", "the backup is proved")

        rotate_on_day(place, cluster, 100)
        eventually(
            lambda: "no restore test has succeeded" in cluster.condition("BackupProved")["message"], "it expires"
        )

        user, password = rotate_on_day(place, cluster, 300)
        cluster.change(users={"later": []})
        eventually(lambda: cluster.ask("SELECT to_regrole('later')"), "the roles are reconciled again")
        psycopg.connect(host=cluster.service_address(), dbname="postgres", user=user, password=password).close()

        move_to_day(place, 360)
        eventually(lambda: not cluster.ask(f"SELECT to_regrole('{user}')"), "the login has expired")
