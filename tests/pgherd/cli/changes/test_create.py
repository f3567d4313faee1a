"""``pgherd create``, the console's form, the examples and ``pgherd advise`` agree on the recommended settings."""

from __future__ import annotations

import os
import shlex
from typing import Any

import pytest
import typer
import yaml

from pgherd.cli.changes.create import choose, create, show
from pgherd.cli.changes.set_fields import ChangeOptions
from pgherd.client.manifests.apply import send
from pgherd.client.manifests.assignments import patch_of
from pgherd.client.manifests.line_numbers import Document
from pgherd.client.manifests.new_manifest import Choices, new_manifest
from pgherd.client.manifests.recommended import missing, with_recommended
from pgherd.client.manifests.validation import Validation, validate_object
from pgherd.client.views.care import on_settings
from pgherd.errors import ManifestError, PgherdError
from pgherd.facts.objects.merge_patch import merged
from pgherd.ui.form_fields import submitted
from pgherd.ui.pages.editor import example
from tests.pgherd.cli.servers import ROOT, Server


def read(name: str) -> dict[str, Any]:
    return dict(yaml.safe_load((ROOT / f"examples/{name}.yaml").read_text()))


def spec(*assignments: str) -> dict[str, Any]:
    return dict(new_manifest("acid-shop", "", Choices(fields=patch_of(assignments)["spec"]))["spec"])


def test_the_production_example_is_what_the_command_prints(capsys: pytest.CaptureFixture[str]) -> None:
    fields = {"volume": {"maxSize": "100Gi"}, "maintenanceWindows": ["Sun:02:00-04:00"], "deletionProtection": True}
    show("acid-shop", "", Choices(bucket="s3://shop-backups", secret="shop-backups", fields=fields))
    printed = capsys.readouterr()
    assert (yaml.safe_load(printed.out), printed.err) == (read("production"), "")


def test_new_manifests_lack_only_the_protection_and_cause_no_warnings() -> None:
    named = (new_manifest(name, "", Choices(members=1)) for name in ("shop", "acid-1", "a-pg-b", "a-b-c"))
    for manifest in (read("first"), yaml.safe_load(example("default")), *named):
        assert [one.fields for one in missing(manifest["spec"])] == [{"deletionProtection": True}]
        assert validate_object(Document(manifest, {})) == Validation()


@pytest.mark.parametrize(
    "assignment",
    [
        "numberOfInstances=1",
        "patroni.synchronous_mode=false",
        "patroni.failsafe_mode=false",
        "standby.standby_host=source",
    ],
)
def test_the_lock_is_short_only_where_that_is_safe(assignment: str) -> None:
    assert "ttl" not in spec(assignment).get("patroni", {})


def test_only_a_cluster_that_keeps_an_earlier_default_is_advised_to_replace_it() -> None:
    kept = {"spec.patroni.synchronous_mode", "spec.enableServerCertificate"}
    assert [one.fields for one in missing(spec("deletionProtection=true"), kept)] == [
        {"patroni.synchronous_mode": True},
        {"enableServerCertificate": True},
    ]


def test_a_short_lock_without_synchronous_mode_still_warns(capsys: pytest.CaptureFixture[str]) -> None:
    show("acid-shop", "", Choices(fields={"patroni": {"synchronous_mode": False, "ttl": 10}}))
    assert "spec.patroni.ttl: is short" in capsys.readouterr().err


def test_a_declined_pooler_does_not_return_through_its_section() -> None:
    assert "connectionPooler" not in spec("enableConnectionPooler=false")
    form = {"field:spec.enableConnectionPooler": "", "before:spec.enableConnectionPooler": "true"}
    text = submitted({"manifest": example("default"), **form})
    assert yaml.safe_load(text)["spec"]["enableConnectionPooler"] is False


def test_following_the_advice_leads_to_the_same_settings() -> None:
    changed = manifest = read("pooler")
    for advice in on_settings("acid-shop", manifest["spec"]):
        changed = merged(changed, patch_of(shlex.split(advice.fix.code.removeprefix("pgherd set acid-shop"))))
    assert changed["spec"] == with_recommended(manifest["spec"]) | {"deletionProtection": True} != manifest["spec"]


@pytest.mark.parametrize(
    ("choices", "field"),
    [
        (Choices(size="lots"), "volume.size"),
        (Choices(memory="4GB"), "limits.memory"),
        (Choices(bucket="backups"), "backup.destination"),
        (Choices(fields={"patroni": 3}), "spec.patroni"),
    ],
)
def test_a_wrong_choice_prints_no_manifest(choices: Choices, field: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(ManifestError, match=field):
        show("acid-shop", "", choices)
    assert capsys.readouterr().out == ""


@pytest.mark.parametrize("options", [{"size": "20"}, {"memory": "4"}, {"memory": "512m"}, {"size": "20GB"}])
def test_an_amount_needs_a_unit(options: dict[str, str]) -> None:
    with pytest.raises(typer.BadParameter, match="such as 512Mi"):
        choose(options, may_ask=False)


def test_a_wrong_amount_is_asked_again(monkeypatch: pytest.MonkeyPatch) -> None:
    keyboard, terminal = os.openpty()
    with open(keyboard, "wb", buffering=0) as keys, open(terminal) as answers:
        monkeypatch.setattr("sys.stdin", answers)
        keys.write(b"\n20GB\n 2Gi\n\n\n")
        assert choose({}, may_ask=True) == Choices(memory="2Gi", fields={"deletionProtection": True})
        assert choose({}, may_ask=False) == Choices()


@pytest.mark.system
async def test_it_creates_once_and_its_output_can_be_edited(server: Server, capsys: pytest.CaptureFixture[str]) -> None:
    await create(server.invocation, "acid-shop", Choices(), ChangeOptions(yes=True))
    printed = capsys.readouterr()
    assert "pgherd connect acid-shop -U shop_owner_user -d shop" in printed.err
    saved = yaml.safe_load(printed.out)
    with pytest.raises(PgherdError, match="exists already"):
        await create(server.invocation, "acid-shop", Choices(members=1), ChangeOptions(yes=True))
    edited = merged(saved, {"spec": {"numberOfInstances": 4, "spreadMembers": None}})
    assert (await send(server.kube, edited))["spec"] == edited["spec"]
