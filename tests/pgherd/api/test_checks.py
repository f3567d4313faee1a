"""Checks of names, roles and containers: errors that stop a cluster, and warnings that do not."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.api.configuration.crd_form import default_configuration, overridden
from pgherd.api.manifest.checks import check_postgresql, name_faults
from pgherd.api.manifest.names import name_of_copy, new_name_faults, usable_name
from pgherd.api.manifest.postgresql import parse_postgresql
from pgherd.api.manifest.unknown_keys import unknown_keys
from pgherd.client.manifests.line_numbers import Document
from pgherd.client.manifests.validation import validate_object
from pgherd.errors import ManifestError
from tests.pgherd.api.manifests import full, minimal

CONFIG = overridden(default_configuration(), {"teams_api.enable_teams_api": False})
PREFIXED = overridden(CONFIG, {"enable_team_id_clustername_prefix": True})


def named(name: str, **spec: Any) -> dict[str, Any]:
    return minimal(**spec) | {"metadata": {"name": name}}


@pytest.mark.parametrize(
    ("name", "team", "problems"),
    [
        ("acid-minimal-cluster", "acid", []),
        ("acid-minimal-cluster", "ACID", []),
        ("minimal-cluster", "acid", ["does not begin with the team"]),
        ("acid-", "acid", ["does not begin with the team", "cannot be the name of a Service"]),
        ("acid", "acid", ["does not begin with the team"]),
        ("acid-" + "x" * 54, "acid", ["is too long: its Service acid-" + "x" * 54 + "-repl cannot be created"]),
        ("acid-a.b", "acid", ["cannot be the name of a Service"]),
        ("acid-x", "", ["is empty"]),
    ],
)
def test_naming_rule(name: str, team: str, problems: list[str]) -> None:
    document = named(name, teamId=team)
    document["metadata"]["name"] = "placeholder"
    cluster = parse_postgresql(document)
    cluster = cluster.model_copy(update={"metadata": cluster.metadata.model_copy(update={"name": name})})
    assert [fault.problem for fault in name_faults(cluster, PREFIXED)] == problems
    assert name_faults(cluster, CONFIG) == []


CONTAINER = {"name": "a", "image": "b"}


@pytest.mark.parametrize(
    ("spec", "options", "path"),
    [
        ({"users": {"Upper": []}}, {}, "spec.users.Upper"),
        ({"users": {"a-": []}}, {}, "spec.users.a-"),
        ({"users": {"a b": []}}, {}, 'spec.users["a b"]'),
        ({"users": {"a": ["login", "NOLOGIN"]}}, {}, "spec.users.a"),
        ({"initContainers": [{"name": "a"}]}, {}, "spec.initContainers[0].image"),
        ({"initContainers": [{"name": "", "image": "b"}]}, {}, "spec.initContainers[0].name"),
        ({"initContainers": [CONTAINER]}, {"kubernetes.enable_init_containers": False}, "spec.initContainers"),
        ({"sidecars": [{"name": "a"}]}, {}, "spec.sidecars[0].image"),
        ({"sidecars": [{"name": "postgres", "image": "b"}]}, {}, "spec.sidecars[0].name"),
        ({"sidecars": [CONTAINER]}, {"kubernetes.enable_sidecars": False}, "spec.sidecars"),
        ({"volume": {"size": "1e999Gi"}}, {}, "spec.volume.size"),
        ({"resources": {"limits": {"hugepages-2Mi": "1e999Gi"}}}, {}, "spec.resources.limits.hugepages-2Mi"),
    ],
)
def test_errors_that_stop_a_cluster(spec: dict[str, Any], options: dict[str, Any], path: str) -> None:
    config = overridden(CONFIG, options)
    assert [fault.path for fault in check_postgresql(parse_postgresql(minimal(**spec)), config)] == [path]


@pytest.mark.parametrize("document", [minimal(), full()], ids=["minimal", "full"])
def test_good_manifests_pass(document: dict[str, Any]) -> None:
    assert check_postgresql(parse_postgresql(document), CONFIG) == []


@pytest.mark.parametrize(
    ("name", "fix"),
    [
        ("acid.shop", "acid-shop"),
        ("1shop", "pg-1shop"),
        ("a" * 59, "use at most 52 characters"),
        ("a" * 53, "use at most 52 characters"),
        ("a" * 52, None),
    ],
)
def test_names_that_are_invalid_for_a_service_stop_only_new_clusters(name: str, fix: str | None) -> None:
    """A cluster that the Zalando operator created keeps running with any name."""
    cluster = parse_postgresql(named(name))
    faults = check_postgresql(cluster, CONFIG)
    assert [fault.path for fault in faults] == (["metadata.name"] if fix else [])
    assert all(fault.fix.endswith(fix or "") for fault in faults)
    assert check_postgresql(cluster, CONFIG, created=True) == []


@pytest.mark.parametrize("name", ["Acid_Shop", "_", "1.2", "shop.", "x" * 70, "-" * 3, "Ä"])
def test_the_name_that_a_fix_proposes_can_be_used(name: str) -> None:
    assert new_name_faults(usable_name(name)) == []


@pytest.mark.parametrize("suffix", ["-then", "-look", "-dump"])
def test_the_default_name_of_a_clone_is_valid(suffix: str) -> None:
    assert name_of_copy("acid-shop", suffix) == f"acid-shop{suffix}"
    copies = {name_of_copy("a" * 50 + end, suffix) for end in ("-b", "-c")}
    assert len(copies) == 2
    assert not [fault for name in copies for fault in new_name_faults(name)]


def test_the_fix_for_a_refused_name_is_a_name_that_works() -> None:
    with pytest.raises(ManifestError, match=r"for example acid-shop$"):
        parse_postgresql(named("Acid_Shop"))


def test_a_version_without_quotes() -> None:
    with pytest.raises(ManifestError, match=r'put it in quotes: "17"$'):
        parse_postgresql(minimal(postgresql={"version": 17}))


def test_a_new_cluster_has_one_source() -> None:
    cluster = parse_postgresql(minimal(clone={"cluster": "a"}, standby={"standby_host": "b"}))
    assert [fault.path for fault in check_postgresql(cluster, CONFIG)] == ["spec.clone"]
    assert check_postgresql(cluster, CONFIG, created=True) == []  # a clone that became a standby cluster


@pytest.mark.parametrize(
    ("spec", "path"),
    [
        ({"standby": {"enabled": False, "standby_host": "a"}}, "spec.standby.enabled"),
        ({"tls": {"enabled": "no", "secretName": "a"}}, "spec.tls.enabled"),
        ({"clone": {"enabled": False, "cluster": "a"}}, "spec.clone.enabled"),
        ({"connectionPooler": {"enabled": False}}, "spec.connectionPooler.enabled"),
        ({"connectionPooler": {"enabled": False}, "enableConnectionPooler": False}, None),
        ({"standby": {"enabled": True, "standby_host": "a"}}, None),
    ],
    ids=str,
)
def test_a_section_that_is_enabled_by_its_presence_cannot_be_switched_off(
    spec: dict[str, Any], path: str | None
) -> None:
    found = validate_object(Document(minimal(numberOfInstances=1, **spec), {}), CONFIG)
    assert [fault.path for fault in found.faults] == ([path] if path else [])
    assert len([fault for fault in (*found.faults, *found.warnings) if fault.path.endswith(".enabled")]) == 1


def test_unknown_keys_get_the_nearest_known_key_as_a_suggestion() -> None:
    document = minimal(numberOfInstance=3, resources={"limit": {}}, env=[{"name": "a", "vale": "b"}], users={"x": []})
    document["spec"]["preparedDatabases"] = {"bar": {"schemas": {"data": {"defaultUser": True}}}}
    found = {fault.path: fault.fix for fault in unknown_keys(document)}
    assert found == {
        "spec.numberOfInstance": "did you mean numberOfInstances?",
        "spec.resources.limit": "did you mean limits?",
        "spec.env[0].vale": "did you mean value?",
        "spec.preparedDatabases.bar.schemas.data.defaultUser": "did you mean defaultUsers?",
    }
    assert unknown_keys(full()) == []
    assert unknown_keys({"spec": 3}) == []
    assert unknown_keys({"spec": {}}, "Deployment") == []


@pytest.mark.parametrize(
    ("key", "fix"),
    [
        ("retention", "did you mean retain?"),
        ("detsinaton", "did you mean destination?"),
        ("sched", "did you mean schedule?"),
        ("description", "remove it"),
    ],
)
def test_a_shared_ending_is_no_typing_error(key: str, fix: str) -> None:
    assert [fault.fix for fault in unknown_keys(minimal(backup={key: "7d"}))] == [fix]
