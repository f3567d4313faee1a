"""Limits on the size of a manifest and on the cost of its passwords."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from pgherd.api import quantity
from pgherd.api.duration import parse_duration
from pgherd.api.manifest import size
from pgherd.client.manifests.line_numbers import Document
from pgherd.client.manifests.validation import Validation, validate_object
from pgherd.desired.advice.advice import advice
from pgherd.desired.databases.removal import named_roles
from pgherd.desired.patroni.server_parameters import parameter_fault
from pgherd.errors import ManifestError
from pgherd.facts.objects import decoding
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.observe.manifest import read_manifest
from tests.pgherd.desired.contexts import manifest
from tests.pgherd.plan.worlds import LEADER, make_cluster, plan


def validated(**spec: Any) -> Validation:
    return validate_object(Document(manifest(**spec), {}))


def iterations(number: int) -> dict[str, Any]:
    return {"postgresql": {"version": "18", "parameters": {"scram_iterations": str(number)}}}


def test_validate_warns_of_many_databases() -> None:
    result = validated(users={"u": []}, databases={f"d{number}": "u" for number in range(501)})
    assert not result.faults
    assert any("more than 500 databases" in str(warning) for warning in result.warnings)


@pytest.mark.parametrize(
    ("field", "entry", "count", "problem"),
    [
        ("users", [], 20_001, "describes 20,001 roles"),
        ("preparedDatabases", {"defaultUsers": True}, 3000, "describes 27,000 roles"),
    ],
)
def test_too_many_roles_are_refused(field: str, entry: Any, count: int, problem: str) -> None:
    spec = {"users": {}, field: {f"n{number}": entry for number in range(count)}}
    (fault,) = validated(**spec).faults
    assert (fault.path, fault.problem) == (f"spec.{field}", f"{problem}, and the limit is 20,000")
    error = read_manifest(decoding.decode(PostgresqlResource, msgspec.json.encode(manifest(**spec))))
    assert isinstance(error, ManifestError)
    assert list(error.faults) == [fault]


def test_roles_are_counted_as_they_are_created() -> None:
    schemas = {"a": {"defaultUsers": True}, "b": {"defaultRoles": False}, "c": {}}
    prepared = {"one": {}, "two": {"defaultUsers": True, "schemas": schemas}}
    cluster = make_cluster([LEADER], spec={"preparedDatabases": prepared})
    assert size.counts(cluster.postgresql)[0] == ("roles", "spec.preparedDatabases", len(named_roles(cluster.context)))


def test_a_new_cluster_with_absurd_scram_iterations_is_refused() -> None:
    assert not validated(**iterations(600_000)).faults
    (fault,) = validated(**iterations(5_000_000)).faults
    assert (fault.path, fault.fix) == ("spec.postgresql.parameters.scram_iterations", "write at most 1000000")


@pytest.mark.parametrize(("before", "reason"), [(4096, "ParameterHeldBack"), (5_000_000, "ParameterDangerous")])
def test_a_running_cluster_keeps_its_scram_iterations(before: int, reason: str) -> None:
    around = {"spec": iterations(5_000_000), "was": iterations(before)}
    assert plan([LEADER], **around).effects == ()
    warnings = advice(make_cluster([LEADER], **around).context)
    assert [warning.reason for warning in warnings if "scram_iterations" in warning.message] == [reason]


def test_a_single_member_never_waits_for_any_standby() -> None:
    spec = {"postgresql": {"version": "18", "parameters": {"synchronous_standby_names": "*"}}}
    assert plan([LEADER], spec=spec, was={}).effects == ()
    assert "ParameterHeldBack" in [one.reason for one in advice(make_cluster([LEADER], spec=spec, was={}).context)]


def test_long_values_are_read_in_linear_time() -> None:
    """A regular expression holds the interpreter's lock, also in a thread. Backtracking would take hours here."""
    digits, blanks = "1" * 1_000_000, " " * 1_000_000
    with pytest.raises(ValueError, match="not a quantity"):
        quantity.parse(f"{digits}!")
    with pytest.raises(ValueError, match="not a duration"):
        parse_duration("111s" * 24 + "!")
    for value in (f"1x{blanks}y", f"{digits}x\ny", f"1{blanks}x\ny"):
        assert parameter_fault("", "work_mem", value) is not None
