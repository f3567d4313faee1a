"""The form beside a manifest."""

from __future__ import annotations

import pytest
import yaml

from pgherd.client.manifests.new_manifest import Choices, new_manifest
from pgherd.ui.form_fields import DATABASE, EXTENSIONS, LOCALE, PASSWORD, database_values, groups_of, submitted
from pgherd.ui.pages.editor import example

TEXT = "metadata:\n  name: acid-new  # ours\n  namespace: default\nspec: {}\n"


def test_only_a_new_cluster_is_given_a_name() -> None:
    names = [(field.label, field.value) for field in groups_of(TEXT, new=True)["Cluster"]]
    assert names[:3] == [("Name", "acid-new"), ("Namespace", "default"), ("Database", "")]
    assert "Cluster" not in groups_of(TEXT)
    costs = {field.cost for fields in groups_of(TEXT, new=True).values() for field in fields}
    assert costs == {"cannot be changed later", ""}, "no client of a new cluster notices a restart"
    assert "" not in {field.cost for fields in groups_of(TEXT).values() for field in fields}
    form = {"manifest": TEXT, "field:metadata.name": "acid-shop", "before:metadata.name": "acid-new"}
    assert submitted(form) == TEXT.replace("acid-new", "acid-shop")


@pytest.mark.parametrize("name", ["shop", "2024", "a: b, c"])
@pytest.mark.parametrize("text", [example("default"), TEXT], ids=["renamed", "added"])
def test_the_database_of_a_new_cluster_is_named(text: str, name: str) -> None:
    changed = submitted({"manifest": text, f"field:{DATABASE}": name, f"before:{DATABASE}": "app"})
    assert yaml.safe_load(changed)["spec"]["preparedDatabases"] == {
        name: {"defaultUsers": True, "defaultSchema": "public"}
    }
    assert groups_of(changed, new=True)["Cluster"][2].value == name
    assert submitted({"manifest": text, f"field:{DATABASE}": "", f"before:{DATABASE}": "app"}) == text


def test_the_options_of_the_database_follow_its_name() -> None:
    def typed(text: str, fields: dict[str, str]) -> str:
        before = {f"before:{path}": value for path, value in database_values(text).items()}
        return submitted({"manifest": text, **before, **{f"field:{path}": value for path, value in fields.items()}})

    options = {EXTENSIONS: "vector, cube", LOCALE: "C", PASSWORD: "login/db"}
    text = typed(typed(example("default"), options), {DATABASE: "shop"})
    assert database_values(text) == {DATABASE: "shop", **options}
    choices = Choices(extensions=["vector", "cube"], locale="C", password_secret="login/db")
    for spec in (yaml.safe_load(text)["spec"], new_manifest("acid-shop", "", choices)["spec"]):
        assert spec["databaseOptions"] == {"shop": {"extensions": ["vector", "cube"], "locale": "C"}}
        assert spec["userOptions"] == {"shop_owner_user": {"passwordFrom": {"name": "login", "key": "db"}}}
    cleared = dict.fromkeys(options, "")
    assert database_values(typed(text, cleared)) == {DATABASE: "shop", **cleared}
