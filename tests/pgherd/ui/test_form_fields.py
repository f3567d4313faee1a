"""The form beside a manifest."""

from __future__ import annotations

from pgherd.ui.form_fields import groups_of, submitted

TEXT = "metadata:\n  name: acid-new  # ours\n  namespace: default\nspec: {}\n"


def test_only_a_new_cluster_is_given_a_name() -> None:
    names = [(field.label, field.value) for field in groups_of(TEXT, new=True)["Cluster"]]
    assert names == [("Name", "acid-new"), ("Namespace", "default")]
    assert "Cluster" not in groups_of(TEXT)
    costs = {field.cost for fields in groups_of(TEXT, new=True).values() for field in fields}
    assert costs == {"cannot be changed later", ""}, "no client of a new cluster notices a restart"
    assert "" not in {field.cost for fields in groups_of(TEXT).values() for field in fields}
    form = {"manifest": TEXT, "field:metadata.name": "acid-shop", "before:metadata.name": "acid-new"}
    assert submitted(form) == TEXT.replace("acid-new", "acid-shop")
