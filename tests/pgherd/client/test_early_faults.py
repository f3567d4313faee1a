"""Mistakes that are named before a pod or a server meets them."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest

from pgherd.api.configuration.crd_form import parse_operator_configuration
from pgherd.certificates import make_pair, server_extensions
from pgherd.cli.actions.promote import changed_parameters
from pgherd.client.manifests.line_numbers import Document
from pgherd.client.manifests.validation import validate_object
from pgherd.errors import ManifestError
from pgherd.facts.secret import Secret
from pgherd.observe.certificate_trial import tls_fault, tls_files
from tests.pgherd.desired.contexts import context, manifest
from tests.pgherd.plan.worlds import STANDBY_LEADER, observed


def with_script(sql: str) -> dict[str, Any]:
    return {"preparedDatabases": {"shop": {}}, "databaseOptions": {"shop": {"initSql": [{"sql": sql}]}}}


@pytest.mark.parametrize(
    ("spec", "words"),
    [
        (
            {"patroni": {"pg_hba": ["host all all 10.0.0.5 md5"]}},
            "pg_hba[0]: has an address without a mask; write 10.0.0.5/32",
        ),
        ({"patroni": {"pg_hba": ["host all app all md5"]}}, 'add "hostssl all postgres all md5"'),
        (with_script("SELECT 1;\n\\c other"), "initSql[0].sql: line 2: commands of psql cannot run here"),
        (with_script("\n"), "initSql[0].sql: it is empty"),
        ({"connectionPooler": {"parameters": {"server_lifetme": "60"}}}, "did you mean server_lifetime?"),
        ({"postgresql": {"version": "18", "parameters": {"recovery_min_apply_delay": "1h"}}}, "use spec.standby.delay"),
    ],
)
def test_validate_names_the_fix(spec: dict[str, Any], words: str) -> None:
    found = validate_object(Document(manifest(**spec), {}))
    assert words in "\n".join(map(str, (*found.faults, *found.warnings, *found.skipped)))


def test_a_number_for_a_duration_gets_an_example() -> None:
    with pytest.raises(ManifestError, match="master_pod_move_timeout: must be a duration"):
        parse_operator_configuration({"configuration": {"kubernetes": {"master_pod_move_timeout": 20}}})


def test_a_promotion_names_the_limits_that_it_lowers() -> None:
    raised = STANDBY_LEADER.but(pending=(("max_connections", "300", "100"),))
    assert "changes max_connections from 300 to 100" in changed_parameters(observed([raised]).patroni)
    assert not changed_parameters(observed([STANDBY_LEADER]).patroni)


async def test_a_certificate_that_no_server_loads() -> None:
    own, other = [await make_pair(name, server_extensions([name]), timedelta(days=1)) for name in "ab"]
    data = {"tls.crt": Secret(own.certificate), "tls.key": own.key, "other.key": other.key}

    def fault(**files: str) -> str:
        ctx = context(manifest(tls={"secretName": "s", **files}))
        return str(tls_fault(dict.fromkeys(tls_files(ctx), data)) or "")

    assert not fault(caFile="tls.crt")
    assert not fault(certificateFile="/elsewhere/tls.crt")
    assert fault(caFile="ca.crt").startswith("spec.tls.caFile: needs the key ca.crt, which the Secret s lacks")
    assert "holds no certificate" in fault(certificateFile="tls.key")
    assert "(key values mismatch)" in fault(privateKeyFile="other.key")
    assert "(no readable key)" in fault(privateKeyFile="tls.crt")
