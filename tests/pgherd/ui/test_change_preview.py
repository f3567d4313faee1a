from __future__ import annotations

import yaml

from pgherd.facts.objects.merge_patch import merge_patch
from pgherd.ui.change_preview import editable, read

RESOURCE = {
    "apiVersion": "acid.zalan.do/v1",
    "kind": "postgresql",
    "metadata": {
        "name": "acid-demo",
        "namespace": "default",
        "uid": "1",
        "resourceVersion": "7",
        "annotations": {"kubectl.kubernetes.io/last-applied-configuration": "{}", "mine": "yes"},
    },
    "spec": {
        "teamId": "acid",
        "numberOfInstances": 2,
        "volume": {"size": "1Gi"},
        "postgresql": {"version": "18", "parameters": {"work_mem": "4MB"}},
    },
    "status": {"PostgresClusterStatus": "Running"},
}


def test_the_editor_shows_only_user_written_fields() -> None:
    assert yaml.safe_load(editable(RESOURCE)) == {
        "apiVersion": "acid.zalan.do/v1",
        "kind": "postgresql",
        "metadata": {"name": "acid-demo", "namespace": "default", "annotations": {"mine": "yes"}},
        "spec": RESOURCE["spec"],
    }


def test_faults_are_shown_at_their_lines() -> None:
    text = editable(RESOURCE)
    typo = read(text.replace("numberOfInstances", "numberOfInstance"), "default", "acid-demo")
    assert not typo.usable
    assert "numberOfInstances" in {message.instead for message in typo.messages}
    line = text.splitlines().index("  numberOfInstances: 2") + 1
    assert f"{line} did you mean numberOfInstances?" in {
        f"{it.line} {it.text.rpartition('; ')[2]}" for it in typo.messages
    }
    assert read(text, "default", "acid-demo").usable
    assert [it.text for it in read(text, "default", "other").messages if it.stops] == [
        "metadata: this page is about default/other"
    ]
    assert not read("a: [", "default", "acid-demo").usable
    assert not read("- a list", "default", "acid-demo").usable
    assert not read("", "default", "acid-demo").usable


def test_only_differences_are_sent() -> None:
    spec = RESOURCE["spec"]
    assert merge_patch(spec, spec) == {}
    after = {**spec, "numberOfInstances": 3, "postgresql": {"version": "18"}, "users": {"app": []}}
    assert merge_patch(spec, after) == {
        "numberOfInstances": 3,
        "postgresql": {"parameters": None},
        "users": {"app": []},
    }


def test_only_a_misspelt_key_is_offered_as_a_replacement_for_the_key() -> None:
    text = editable(RESOURCE).replace("work_mem", "work_men")
    text += "  tolerationz: []\n  users: {shop_owner: []}\n  databases: {shop: shop_ownr}\n"
    messages = read(text, "default", "acid-demo").messages
    assert any("did you mean shop_owner?" in message.text for message in messages)
    assert {message.instead for message in messages} == {"", "work_mem", "tolerations"}
