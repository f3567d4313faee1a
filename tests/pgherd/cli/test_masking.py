"""The draft can be pasted, and ``--masked`` refuses the options that it cannot honor."""

from __future__ import annotations

import pytest
from typer.testing import CliRunner

from pgherd.cli.application import app
from pgherd.cli.dumps.masking import draft_lines
from pgherd.client.manifests import yaml_text
from pgherd.client.masking import MaskingReview
from pgherd.errors import PgherdError


def test_a_line_of_the_draft_replaces_that_of_the_manifest():
    odd = {"no": "keep", "a: b, {c}": "hash", "7": "keep", "\x1b[2J\n": "remove", "größe": {"sql": "a\n|| 'b'"}}
    written = {"public.a": {"old": {"value": [1, True, None, {"x": "null"}]}}, "public.complete": "empty"}
    review = MaskingReview("shop", (), {"public.a": {"new": "hash"}, "public.#b": odd}, 0, {}, written)
    lines = list(draft_lines(review))
    assert lines[0] == "# 6 columns have no rule. Review this draft:"
    assert lines[-2] == '        public.a: {old: {value: [1, true, null, {x: "null"}]}, new: hash}'
    assert all(line.isprintable() for line in lines)
    tables = {"public.a": written["public.a"] | {"new": "hash"}, "public.#b": odd}
    assert yaml_text.load("\n".join(lines)) == {"spec": {"masking": {"shop": {"tables": tables}}}}


@pytest.mark.parametrize("option", ["--table=a", "--schema-only", "--owners", "--grants", "--format=custom"])
def test_a_masked_dump_is_plain_sql_of_the_whole_database(option, tmp_path):
    place = ["--kubeconfig", str(tmp_path / "none")]
    words = ["dump", "acid-shop", "-d", "shop", "--masked", "-f", str(tmp_path / "shop.sql"), option]
    with pytest.raises(PgherdError, match="--masked cannot be combined with"):
        CliRunner().invoke(app, [*place, *words], catch_exceptions=False)
    assert list(tmp_path.iterdir()) == []
