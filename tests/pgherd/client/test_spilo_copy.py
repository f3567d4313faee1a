"""A copy that runs Spilo gets its source's archive variables, and parameters that keep its jobs off."""

from __future__ import annotations

from typing import Any

import pytest

from localkube.node.environment import expand
from pgherd.client.recovery.copies import what_is_off
from pgherd.client.recovery.spilo_copy import with_archive_variables, with_switches
from pgherd.errors import PgherdError
from tests.support.platform.clusters import manifest

KEY = {"name": "WALG_LIBSODIUM_KEY", "value": "a key that is in the manifest"}
SHARED = {"name": "AWS_SECRET_ACCESS_KEY", "valueFrom": {"secretKeyRef": {"name": "pods", "key": "secret"}}}
ENDPOINT = {"name": "AWS_ENDPOINT", "value": "https://store.example"}


def added(own: list[dict[str, Any]], container: dict[str, Any], *names: str) -> list[dict[str, Any]]:
    env = with_archive_variables(manifest("acid-copy", env=own), container, names)["spec"]["env"]
    return [entry for entry in env if entry["name"].startswith("CLONE_")]


def test_each_variable_of_the_archive_gets_its_clone_form_and_no_key_is_repeated() -> None:
    others = [{"name": name, "value": "x"} for name in ("SCOPE", "WALG_S3_PREFIX", "WALE_ENV_DIR", "CLONE_AWS_REGION")]
    stale = {"name": "CLONE_WALG_LIBSODIUM_KEY", "value": "the key of the source's own source"}
    container = {"env": [KEY, stale, SHARED, ENDPOINT, *others], "envFrom": [{"secretRef": {"name": "more"}}]}
    mounted, key, secret, endpoint = added([KEY, stale], container, "AWS_ENDPOINT", "WALG_PGP_KEY_PATH")
    assert mounted == {"name": "CLONE_WALG_PGP_KEY_PATH", "value": "$(WALG_PGP_KEY_PATH)"}
    assert (key["name"], expand(key["value"], {KEY["name"]: "resolved"})) == (stale["name"], "resolved")
    assert secret == {**SHARED, "name": "CLONE_AWS_SECRET_ACCESS_KEY"}
    assert endpoint == {**ENDPOINT, "name": "CLONE_AWS_ENDPOINT"}


def test_a_credential_from_the_shared_configmap_is_named_instead_of_being_copied() -> None:
    with pytest.raises(PgherdError, match="only with CLONE_WALG_LIBSODIUM_KEY") as raised:
        added([], {"env": [KEY]})
    assert KEY["value"] not in str(raised.value)
    assert added([], {"env": [KEY, {**KEY, "name": "CLONE_WALG_LIBSODIUM_KEY"}]}) == []


def test_the_command_says_what_keeps_the_jobs_of_a_copy_off() -> None:
    copy = manifest("acid-copy")
    assert "Spilo" not in what_is_off(copy)
    assert "max_logical_replication_workers, cron.launch_active_jobs" in what_is_off(with_switches(copy))
